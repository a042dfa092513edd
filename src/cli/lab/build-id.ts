/**
 * Computes the build id: a hash of all code that runs in a simulation, because a run replays exactly only on the build
 * that recorded it. The bundles contain it as a constant, so a checkout and an installed package give the same id.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { VERSION } from '../../platform/base/index.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
/** Matches files that do not run in a simulation. */
const OUTSIDE = /^(?:world[\\/]node|lab[\\/]real|cli)[\\/]|\.(?:test|testkit)\.js$/
const DIGITS = 12

/** Returns the build id, such as `0.1.0-1f2e3d4c5b6a`: the version plus a hash of a few hundred compiled files. */
export function buildOf(root: string = ROOT): string {
  const hash = createHash('sha256')
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js') && !OUTSIDE.test(file))
    .map((file) => file.replaceAll('\\', '/'))
    .sort()
  for (const file of files) {
    const bytes = readFileSync(join(root, file))
    hash.update(`${file} ${bytes.length}\n`).update(bytes)
  }
  return `${VERSION}-${hash.digest('hex').slice(0, DIGITS)}`
}
