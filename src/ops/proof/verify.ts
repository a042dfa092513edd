/** Verifies inclusion and consistency proofs offline, given the notary's key. */
import { equalBytes, toBase64 } from '../../platform/base/index.ts'
import { readCheckpoint, type Checkpoint } from './checkpoint.ts'
import { rootByInclusion, rootsByConsistency } from './merkle.ts'
import { invalid } from './invalid.ts'
import { hashOfChange, type Change } from './leaf.ts'
import { readKey } from './signed-note.ts'
import { readExtension, readInclusion } from './proof-format.ts'

/**
 * Verifies offline that a tree signed by one of `keys` includes this change. Resolves with the checkpoint, or rejects
 * with `proof-invalid`.
 *
 * ```ts
 * await verifyProof(proof, { key: 'role/ann', value: 'admin', revision: 17 }, [key])
 * ```
 */
export async function verifyProof(proof: string, change: Change, keys: readonly string[]): Promise<Checkpoint> {
  const { number: index, path, checkpoint } = readInclusion(proof)
  const head = await readCheckpoint(checkpoint, keys.map(readKey))
  if (index >= head.size) return invalid(`it is about change ${index} of a tree with ${head.size}`)
  const root = rootByInclusion(hashOfChange(change), index, head.size, path)
  if (root === undefined) return invalid('it has too few or too many hashes')
  return equalBytes(root, head.root) ? head : invalid('the notary has signed another change')
}

/**
 * Verifies a consistency proof from the saved checkpoint `earlier`. Resolves with the newer checkpoint, or rejects with
 * `proof-invalid` if the log was rewritten.
 */
export async function verifyExtension(
  extension: string,
  earlier: string,
  keys: readonly string[],
): Promise<Checkpoint> {
  const known = keys.map(readKey)
  const old = await readCheckpoint(earlier, known)
  const { number, path, checkpoint } = readExtension(extension)
  const now = await readCheckpoint(checkpoint, known)
  if (now.origin !== old.origin) return invalid(`it is about ${now.origin} and not about ${old.origin}`)
  if (number !== old.size) return invalid(`it begins at ${number} changes and not at ${old.size}`)
  if (now.size < old.size) return invalid(`the tree had ${old.size} changes, and now it has ${now.size}`)
  if (old.size === 0) return path.length === 0 ? now : invalid('it has too many hashes')
  const roots = rootsByConsistency(old.root, old.size, now.size, path)
  if (roots === undefined) return invalid('it has too few or too many hashes')
  if (!equalBytes(roots[0], old.root) || !equalBytes(roots[1], now.root))
    return invalid(`the notary has signed two histories: one had the root ${toBase64(old.root)} at ${old.size} changes`)
  return now
}
