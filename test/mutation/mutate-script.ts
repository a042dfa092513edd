/** Quickly compiles one source file without type checking, for the sources that `npm run mutate` generates. */
import { transform } from 'esbuild'
import { parseSync } from 'oxc-parser'

export async function scriptOf(path: string, source: string): Promise<string> {
  const { staticImports, staticExports, dynamicImports } = parseSync(path, source).module
  const requests = [
    ...staticImports.map(({ moduleRequest }) => moduleRequest),
    ...staticExports.flatMap(({ entries }) => entries.map(({ moduleRequest }) => moduleRequest)),
    ...dynamicImports.map(({ moduleRequest }) => moduleRequest),
  ]
  // Rewrite relative `.ts` imports to `.js`, once each and last first, so that offsets stay valid.
  const ends = new Set(requests.flatMap((request) => (request ? [request.end] : [])))
  let text = source
  for (const end of [...ends].sort((one, other) => other - one)) {
    const before = text.slice(0, end)
    text = before.replace(/(["'](?:\.|\.\.)\/[^"']*)\.ts(["'])$/, '$1.js$2') + text.slice(end)
  }
  const tsconfigRaw = { compilerOptions: { verbatimModuleSyntax: true } }
  return (await transform(text, { loader: 'ts', format: 'esm', target: 'es2023', tsconfigRaw })).code
}
