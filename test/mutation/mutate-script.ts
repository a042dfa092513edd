/**
 * Makes a script of one source, as the build does, but in a moment and without a look at the types: `npm run mutate`
 * writes sources of its own.
 */
import { transform } from 'esbuild'
import { parseSync } from 'oxc-parser'

export async function scriptOf(path: string, source: string): Promise<string> {
  const { staticImports, staticExports, dynamicImports } = parseSync(path, source).module
  const requests = [
    ...staticImports.map(({ moduleRequest }) => moduleRequest),
    ...staticExports.flatMap(({ entries }) => entries.map(({ moduleRequest }) => moduleRequest)),
    ...dynamicImports.map(({ moduleRequest }) => moduleRequest),
  ]
  // Beside a compiled module lie others that are compiled. Each place counts once, and the last one comes first.
  const ends = new Set(requests.flatMap((request) => (request ? [request.end] : [])))
  let text = source
  for (const end of [...ends].sort((one, other) => other - one)) {
    const before = text.slice(0, end)
    text = before.replace(/(["'](?:\.|\.\.)\/[^"']*)\.ts(["'])$/, '$1.js$2') + text.slice(end)
  }
  const tsconfigRaw = { compilerOptions: { verbatimModuleSyntax: true } }
  return (await transform(text, { loader: 'ts', format: 'esm', target: 'es2023', tsconfigRaw })).code
}
