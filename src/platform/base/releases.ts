/** Maps feature levels (`feature-levels.ts`) to releases. Servers before 0.3.0 report only their level, not their version. */
import { VERSION } from './version.ts'

/** Earlier releases with their highest feature level, oldest first. */
export const RELEASED: readonly { readonly version: string; readonly level: number }[] = [
  { version: '0.1.0', level: 0 },
  { version: '0.2.0', level: 4 },
  { version: '0.3.0', level: 14 },
  { version: '0.4.0', level: 21 },
  { version: '0.5.0', level: 26 },
  { version: '0.6.0', level: 32 },
  { version: '0.7.0', level: 35 },
  { version: '0.8.0', level: 40 },
  { version: '0.9.0', level: 44 },
  { version: '0.10.0', level: 47 },
  { version: '0.11.0', level: 52 },
  { version: '0.12.0', level: 53 },
]

/** Returns the releases whose highest feature level is `level`, or this version if it is above all of them. */
export function versionAtLevel(level: number): string {
  const same = RELEASED.filter((release) => release.level === level).map(({ version }) => version)
  return same.length > 0 ? same.join(' or ') : firstVersionWith(level)
}

/** Returns the first release that supports a feature level. */
export function firstVersionWith(level: number): string {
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
