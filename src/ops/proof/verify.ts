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
  if (index >= head.size) return invalid(`it is for leaf ${index}, but the tree has only ${head.size} leaves`)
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
  const trustedKeys = keys.map(readKey)
  const oldHead = await readCheckpoint(earlier, trustedKeys)
  const { number, path, checkpoint } = readExtension(extension)
  const newHead = await readCheckpoint(checkpoint, trustedKeys)
  if (newHead.origin !== oldHead.origin) return invalid(`it is about ${newHead.origin} and not about ${oldHead.origin}`)
  if (number !== oldHead.size) return invalid(`it begins at ${number} changes and not at ${oldHead.size}`)
  if (newHead.size < oldHead.size)
    return invalid(`the tree had ${oldHead.size} changes, and now it has ${newHead.size}`)
  if (oldHead.size === 0) return path.length === 0 ? newHead : invalid('it has too many hashes')
  const roots = rootsByConsistency(oldHead.root, oldHead.size, newHead.size, path)
  if (roots === undefined) return invalid('it has too few or too many hashes')
  if (!equalBytes(roots[0], oldHead.root) || !equalBytes(roots[1], newHead.root))
    return invalid(
      `the notary has signed two histories: one had the root ${toBase64(oldHead.root)} at ${oldHead.size} changes`,
    )
  return newHead
}
