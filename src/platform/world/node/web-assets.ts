/** Locates the built assets of Skein's web pages in the installed package. */
import { readdirSync, readFileSync } from 'node:fs'

/** Matches the URLs of Skein's modules that serve web pages. The pages' assets are in `dist/`, beside `src`. */
const CALLER_MODULES =
  /^(file:.*\/dist\/)src\/(?:server\/embedded\/node\/(?:start|server-thread)\.js|commonjs\.cjs|cli\/(?:server\/serving|up\/(?:up|break)|demo\/train-page)\.[jt]s)$/

/**
 * Returns a web page's assets by file name, or undefined. `module` is the caller's URL. If a bundler has moved Skein's
 * code, nothing is read, because the adjacent folder may hold the application's own files.
 */
export function readPageFiles(
  module: string | undefined,
  page: 'console' | 'break' | 'train' = 'console',
): ReadonlyMap<string, Uint8Array> | undefined {
  const [, dist] = CALLER_MODULES.exec(module ?? '') ?? []
  if (dist === undefined) return undefined
  const folder = new URL(`${page}/`, dist)
  try {
    const files = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isFile())
    return new Map(files.map(({ name }) => [name, readFileSync(new URL(encodeURIComponent(name), folder))]))
  } catch {
    // The web page was not built, or is not part of this installation.
    return undefined
  }
}
