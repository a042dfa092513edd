/**
 * Names the release that a server runs. From 0.3.0 on servers say it themselves. Those of older releases only say the
 * highest level that they know (levels.ts), which tells it as well.
 */
import { VERSION } from './version.ts'

/** Every release before this one with the highest level that it knows, the oldest first. */
export const RELEASED: readonly { readonly version: string; readonly level: number }[] = [
  { version: '0.1.0', level: 0 },
  { version: '0.2.0', level: 4 },
  { version: '0.3.0', level: 14 },
  { version: '0.4.0', level: 21 },
]

/**
 * Returns the release, or the releases, whose highest level this is. A level above all of them belongs to this version.
 */
export function versionKnowing(level: number): string {
  const same = RELEASED.filter((release) => release.level === level).map(({ version }) => version)
  return same.length > 0 ? same.join(' or ') : firstWith(level)
}

/** Returns the first release that knows the level. */
export function firstWith(level: number): string {
  return RELEASED.find((release) => release.level >= level)?.version ?? VERSION
}

/** Orders versions such as `0.2.0`. The result is negative if `a` is older. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [a, b].map((version) => version.split('.').map((part) => Number.parseInt(part, 10) || 0))
  for (const at of [0, 1, 2]) {
    const difference = (left?.[at] ?? 0) - (right?.[at] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}
