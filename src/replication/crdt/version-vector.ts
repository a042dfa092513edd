/** Version vector operations. A version vector maps each actor id to its highest sequence number seen. */
import type { Dot, VersionVector } from '../../protocol/wire/index.ts'

export function includes(vector: VersionVector, { run, number }: Dot): boolean {
  return (vector.get(run) ?? 0) >= number
}

/** Whether `vector` dominates or equals `other`. */
export function covers(vector: VersionVector, other: VersionVector): boolean {
  for (const [run, number] of other) if (!includes(vector, { run, number })) return false
  return true
}

export function union(a: VersionVector, b: VersionVector): VersionVector {
  const merged = new Map(a)
  for (const [run, number] of b) merged.set(run, Math.max(number, merged.get(run) ?? 0))
  return merged
}

/** Counts the writes in `vector` that `other` lacks, capped at the largest encodable number. */
export function countMissing(other: VersionVector, vector: VersionVector): number {
  let missing = 0
  for (const [run, number] of vector) missing += Math.max(0, number - (other.get(run) ?? 0))
  return Math.min(missing, Number.MAX_SAFE_INTEGER)
}

export function compareDots(a: Dot, b: Dot): number {
  return a.run === b.run ? a.number - b.number : a.run < b.run ? -1 : 1
}

export function isSameDot(a: Dot, b: Dot): boolean {
  return a.run === b.run && a.number === b.number
}
