/** Locates the built assets of Skein's web pages in the installed package. */
import { readdirSync, readFileSync } from 'node:fs'

/** Matches the URLs of compiled and of bundled modules. The pages' assets are beside them in `dist/`. */
const BUILT_MODULE = /^(file:.*\/dist\/)(?:src|lib)\//

/**
 * Returns a web page's assets by file name, or undefined. `module` is the caller's URL. If a bundler has moved Skein's
 * code, nothing is read, because the adjacent folder may hold the application's own files.
 */
export function readPageFiles(
  module: string | undefined,
  page: 'console' | 'break' | 'train' = 'console',
): ReadonlyMap<string, Uint8Array> | undefined {
  const [, dist] = BUILT_MODULE.exec(module ?? '') ?? []
  if (dist === undefined) return undefined
  const folder = new URL(`${page}/`, dist)
  try {
    const { name: owner } = JSON.parse(readFileSync(new URL('../package.json', dist), 'utf8')) as { name?: string }
    if (owner !== 'skein') return undefined
    const files = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isFile())
    return new Map(files.map(({ name }) => [name, readFileSync(new URL(encodeURIComponent(name), folder))]))
  } catch {
    // The web page was not built, or is not part of this installation.
    return undefined
  }
}
