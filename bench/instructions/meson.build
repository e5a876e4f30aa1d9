executable('instructions', 'instructions.cc', dependencies: [dns])
executable('startup', 'startup.cc', dependencies: [registry])
