/** Checks convergence: once writes stop, all replicas must have the same contents. */

import type { Evidence } from './evidence.ts'

/** The contents of one replica at the end of a test run. */
export type Replica = {
  readonly name: string
  readonly revision: number
  /** The replica's readable keys, one line per key with its value. */
  readonly contents: string
  /** The hash of all key versions above `compactRevision`. Only hashes with equal `compactRevision` are comparable. */
  readonly hash: number
  readonly compactRevision: number
}

/**
 * Checks that all replicas have equal contents and revisions, and equal hashes where their `compactRevision` is equal.
 */
export function checkConvergence(replicas: readonly Replica[]): readonly Evidence<Replica>[] {
  const found: Evidence<Replica>[] = []
  const hashes = new Map<number, Replica>()
  const [first] = replicas
  for (const replica of replicas) {
    const { name, revision, contents, hash, compactRevision } = replica
    const same = hashes.get(compactRevision)
    if (same === undefined) hashes.set(compactRevision, replica)
    else if (same.hash !== hash)
      found.push({
        problem: `equal: ${same.name} and ${name} have different hashes above revision ${compactRevision}`,
        witness: [same, replica],
      })
    if (first !== undefined && (first.revision !== revision || first.contents !== contents))
      found.push({
        problem: `equal: servers differ at the end: ${first.name} has revision ${first.revision}, ${name} ${revision}${firstDifference(first, replica)}`,
        witness: [first, replica],
      })
  }
  return found
}

/** Values in violation messages are truncated to this length. */
const MAX_SHOWN_CHARACTERS = 100

/** Describes the first key on which two replicas differ; empty if there is none. */
function firstDifference(one: Replica, other: Replica): string {
  const [ours, theirs] = [one.contents.split('\n'), other.contents.split('\n')]
  const at = ours.findIndex((line, i) => line !== theirs[i])
  const place = at < 0 ? ours.length : at
  if (ours[place] === theirs[place]) return ''
  const describe = (line: string | undefined): string =>
    line === undefined ? 'nothing' : line.slice(0, MAX_SHOWN_CHARACTERS)
  return `; ${one.name} has ${describe(ours[place])}, and ${other.name} ${describe(theirs[place])}`
}
