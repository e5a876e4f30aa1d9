# A program that registers by the client library, for tests to order about.
executable('registrant', 'registrant.cc', dependencies: client)
# The C++ library's driver in the scenarios that all client libraries share.
executable('library_driver', 'library_driver.cc', dependencies: client)
