// Usage: node build.mjs OUTPUT.cc [DEPFILE]
// Makes the web interface and writes it as a C++ source (http/ui/files.h). Installs what it takes, by npm,
// when that is not there.
import { createHash } from 'node:crypto';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const here = (name) => fileURLToPath(new URL(name, import.meta.url));
const [output, depfile] = process.argv.slice(2);

const read = (name) => JSON.parse(readFileSync(here(name), 'utf8'));
const isThere = ([name, version]) => existsSync(here(`node_modules/${name}`)) && read(`node_modules/${name}/package.json`).version === version;
if (!Object.entries(read('package.json').dependencies).every(isThere)) {
  execFileSync('npm', ['ci', '--omit=dev', '--ignore-scripts'], { cwd: here('.'), stdio: 'inherit' });
}

const { build, transform } = await import('esbuild');
// Calls of h() are a twentieth shorter than what JSX is made into by default.
const jsx = { inject: [here('src/jsx.ts')], tsconfigRaw: { compilerOptions: { jsx: 'react', jsxFactory: 'h', jsxFragmentFactory: 'Fragment' } } };
// Most elements have no attribute, or only a class. Shorter calls for them save 3 kB.
const shorten = async ({ path }) => {
  const { code } = await transform(readFileSync(path), { loader: 'tsx', sourcefile: path, tsconfigRaw: jsx.tsconfigRaw });
  return { contents: code.replace(/\bh\(("\w+"|\w+), null(?=[,)])/g, 'hBare($1').replace(/\bh\(("\w+"), \{ class: ("[\w -]+") \}/g, 'hClass($1, $2') };
};
const plugins = [{ name: 'short-elements', setup: ({ onLoad }) => onLoad({ filter: /\.tsx$/ }, shorten) }];
const made = await build({
  entryPoints: [here('src/main.tsx')], outdir: '/', bundle: true, minify: true, write: false, metafile: true, absWorkingDir: here('.'), format: 'esm', target: ['chrome111', 'firefox120', 'safari17.5'],
  ...jsx, plugins, legalComments: 'none', charset: 'utf8', entryNames: 'app',
});

const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path d="M6 5h4l1 10H5zM5.500 1.500h5V4h-5z" fill="#636d72"/><path d="M0 1l4 1.500L0 4zM16 1l-4 1.500L16 4z" fill="#b42318"/></svg>`;
const files = { ...Object.fromEntries(made.outputFiles.map((file) => [file.path.split('/').at(-1), Buffer.from(file.contents)])), 'icon.svg': Buffer.from(icon) };

const octets = Object.values(files).reduce((sum, file) => sum + file.length, 0);
const most = 150_000;
if (octets > most) throw new Error(`the web interface has ${octets} octets; at most ${most} are allowed`);

// Compilers need not take a literal of more than 65,536 octets. Octal escapes have three digits always, so
// that none takes a digit behind it along.
const pieces = (file) => {
  const texts = [];
  for (let at = 0; at < file.length; at += 60_000) {
    const piece = file.subarray(at, at + 60_000);
    const text = Array.from(piece, (octet) => (octet >= 32 && octet < 127 && !'"\\?'.includes(String.fromCharCode(octet)) ? String.fromCharCode(octet) : `\\${octet.toString(8).padStart(3, '0')}`)).join('');
    texts.push(`std::string("${text}", ${piece.length})`);
  }
  return texts.join(' +\n         ');
};
const types = { js: 'text/javascript; charset=utf-8', css: 'text/css; charset=utf-8', svg: 'image/svg+xml' };
const entries = Object.entries(files).map(([name, file]) => {
  const hash = createHash('sha256').update(file).digest('hex').slice(0, 16);
  return `    {"${name}", "${types[name.split('.').at(-1)]}", "${hash}",\n     ${pieces(file)}},`;
});
writeFileSync(output, `// Made by ui/build.mjs.
#include "http/ui/files.h"

namespace pharos::http {

const std::vector<UiFile>& UiFiles() {
  static const std::vector<UiFile>& files = *new std::vector<UiFile>{
${entries.join('\n')}
  };
  return files;
}

}  // namespace pharos::http
`);

// What it was made from, for ninja.
if (depfile) {
  const sources = ['package-lock.json', ...Object.keys(made.metafile.inputs).filter((name) => !name.startsWith('node_modules'))];
  writeFileSync(depfile, `${output}: ${sources.map((name) => here(name).replaceAll(' ', '\\ ')).join(' ')}\n`);
}
