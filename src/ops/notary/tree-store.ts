/**
 * Persists one space's Merkle tree: metadata (`tree.json`), `leaves`, their `keys` and the latest signed `checkpoint`.
 *
 * Guarantees: (1) leaves are durable before their root is signed, and a checkpoint before it is served, so a crash
 * never yields two roots for one size; (2) opening fails if the leaves do not match the signed root; (3) a closed tree
 * never grows.
 */
import { equalBytes, failure, SkeinError, strictText, utf8 } from '../../platform/base/index.ts'
import type { LeafAt, NoteKey } from '../proof/index.ts'
import {
  BLOCK_LEAVES,
  checkpointText,
  createTree,
  extensionText,
  headOf,
  inclusionText,
  signedNote,
} from '../proof/index.ts'
import { readKeyRecords, writeKeyRecords, type KeyRecord } from './key-index.ts'
import { openLeaves, type Leaf, type Leaves, type ObservedLeaf } from './leaves.ts'
import { ifFound, promisify } from './promisify.ts'
import { replaceWithin, type Disk, type DiskFile } from '../../platform/world/index.ts'

const MAX_FILE_BYTES = 64 * 1024

/** The contents of `tree.json`, written when the tree is created and when it is closed. */
export type TreeMetadata = {
  readonly format: 1
  /** The name of the Merkle tree (the checkpoint's origin line), which is also the name of its signing key. */
  readonly origin: string
  readonly space: string
  /** The first revision in the Merkle tree, which has every change of the space from there on. */
  readonly first: number
  /**
   * Why the notary permanently stopped appending to the tree, such as a diverged history. Absent while it still
   * appends.
   */
  readonly ended?: string
}

export type Signer = { readonly key: NoteKey; readonly sign: (text: Uint8Array) => Uint8Array }

export interface Journal {
  readonly note: TreeMetadata
  readonly checkpoint: string
  /** The number of signed changes. */
  readonly size: number
  /** The revision of the last signed change, or 0. */
  readonly revision: number
  /**
   * True after a disk error other than a full disk. The files' contents are then unknown, so the Merkle tree must be
   * reopened.
   */
  readonly failed: boolean
  /**
   * Appends the leaves of whole revisions and signs the new Merkle root. After `disk-full`, call it again with the same
   * leaves.
   */
  add(leaves: readonly ObservedLeaf[]): Promise<void>
  /** Yields the signed Merkle leaves whose revisions are from `from` to `to` inclusive. */
  between(
    from: number,
    to: number,
  ): AsyncGenerator<Leaf & { readonly index: number; readonly record: KeyRecord | undefined }>
  prove(index: number): Promise<string>
  /** Returns an RFC 6962 consistency proof from the earlier tree of `old` leaves to the current one. */
  extend(old: number): Promise<string>
  end(reason: string): Promise<void>
  close(): Promise<void>
}

export async function readTreeMetadata(disk: Disk, directory: string): Promise<TreeMetadata | undefined> {
  const path = `${directory}/tree.json`
  const bytes = await ifFound(promisify<Uint8Array>((done) => disk.readWhole(path, MAX_FILE_BYTES, done)))
  if (bytes === undefined) return undefined
  const note = parsed(bytes)
  if (typeof note?.format !== 'number') return damaged(`${path} is damaged`)
  if (note.format === 1) return note as TreeMetadata
  throw new SkeinError(failure('data-newer', `${path} was written by a newer version of skein notary`))
}

function parsed(bytes: Uint8Array): { readonly format?: unknown } | null {
  try {
    return JSON.parse(strictText(bytes) ?? '') as { readonly format?: unknown } | null
  } catch {
    return null
  }
}

async function writeTreeMetadata(disk: Disk, directory: string, note: TreeMetadata): Promise<void> {
  const parts = [utf8(`${JSON.stringify(note, undefined, 2)}\n`)]
  await promisify<void>((done) => replaceWithin(disk, `${directory}/tree.json`, parts, MAX_FILE_BYTES, done))
}

/** Creates the files of an empty Merkle tree. `tree.json` is written last, so a crash leaves no half-created tree. */
export async function beginTree(disk: Disk, directory: string, note: TreeMetadata, signer: Signer): Promise<void> {
  const file = await promisify<DiskFile>((done) => disk.open(`${directory}/leaves`, { create: true }, done))
  await promisify<void>((done) => file.truncate(0, done))
  await promisify<void>((done) => file.close(done))
  await promisify<void>((done) => disk.syncDirectory(directory, done))
  const text = signed({ origin: note.origin, size: 0, root: createTree().root() }, signer)
  await promisify<void>((done) => replaceWithin(disk, `${directory}/checkpoint`, [utf8(text)], MAX_FILE_BYTES, done))
  await writeTreeMetadata(disk, directory, note)
}

function signed(head: Parameters<typeof checkpointText>[0], { key, sign }: Signer): string {
  const text = checkpointText(head)
  return signedNote(text, key, sign(utf8(text)))
}

/**
 * Opens a stored Merkle tree and checks it against its signed checkpoint. Read-only unless the signer `by` is given.
 */
export async function openJournal(
  disk: Disk,
  directory: string,
  initial: TreeMetadata,
  signer?: Signer,
): Promise<Journal> {
  const path = `${directory}/checkpoint`
  const create = signer !== undefined
  const keys = await ifFound(promisify<DiskFile>((done) => disk.open(`${directory}/keys`, { create }, done)))
  // A notary must not publish a checkpoint that its killed predecessor had not made durable.
  if (signer !== undefined) await promisify<void>((done) => disk.syncDirectory(directory, done))
  let note = initial
  let checkpoint = strictText(await promisify<Uint8Array>((done) => disk.readWhole(path, MAX_FILE_BYTES, done))) ?? ''
  const head = headOf(checkpoint)
  if (head?.origin !== note.origin) return damaged(`${path} is not the checkpoint of ${note.origin}`)
  // Ed25519 is deterministic, so signing the stored checkpoint again verifies both it and that the key belongs to this
  // tree.
  if (signer !== undefined && signed(head, signer) !== checkpoint)
    return damaged(`${path} was not signed with the key beside it`)
  const file = await promisify<DiskFile>((done) => disk.open(`${directory}/leaves`, { create: false }, done))
  const leaves = openLeaves(file)
  const tree = createTree()
  /** The first revision in each block of leaves: an index for finding a revision by binary search. */
  const blockStarts: number[] = []
  let last = 0
  let { size } = head
  const grow = (leaf: Leaf): void => {
    if (tree.size % BLOCK_LEAVES === 0) blockStarts.push(leaf.revision)
    tree.add(leaf.hash)
    last = leaf.revision
  }
  for (let number = 0; tree.size < size; number++) {
    const block = await leaves.block(number)
    if (block.length === 0) return damaged(`${directory}/leaves has only ${tree.size} of ${size} signed changes`)
    for (const leaf of block.slice(0, size - tree.size)) grow(leaf)
  }
  if (!equalBytes(tree.root(), head.root)) return damaged(`${directory}/leaves does not match the signed checkpoint`)
  let revision = last
  let failed = false

  return {
    get note() {
      return note
    },
    get checkpoint() {
      return checkpoint
    },
    get size() {
      return size
    },
    get revision() {
      return revision
    },
    get failed() {
      return failed
    },
    async add(added) {
      if (signer === undefined || keys === undefined || failed || note.ended !== undefined)
        throw new Error(
          `the tree ${note.origin} accepts no more changes: it has ended, has failed, or was opened without its key`,
        )
      try {
        // On a retry after a failed checkpoint write, the tree already has these leaves: do not append them twice.
        if (tree.size === size) {
          await leaves.write(size, added)
          await writeKeyRecords(keys, size, added)
          for (const leaf of added) grow(leaf)
        }
        const next = signed({ origin: note.origin, size: tree.size, root: tree.root() }, signer)
        await promisify<void>((done) => replaceWithin(disk, path, [utf8(next)], MAX_FILE_BYTES, done))
        checkpoint = next
      } catch (error) {
        failed = !(error instanceof SkeinError && error.code === 'disk-full')
        throw error
      }
      size = tree.size
      revision = last
    },
    async *between(from, to) {
      let number = blockBefore(blockStarts, from)
      for (; number * BLOCK_LEAVES < size; number++) {
        const block = await leaves.block(number)
        const records = await readKeyRecords(keys, number * BLOCK_LEAVES, block)
        for (const [i, leaf] of block.entries()) {
          const index = number * BLOCK_LEAVES + i
          if (leaf.revision > to || index >= size) return
          if (leaf.revision >= from) yield { ...leaf, index, record: records[i] }
        }
      }
    },
    async prove(number) {
      const [currentCheckpoint, treeSize] = [checkpoint, size]
      const path = tree.inclusionPath(number, treeSize, await leafReader(leaves, [number, treeSize - 1]))
      return inclusionText({ number, path, checkpoint: currentCheckpoint })
    },
    async extend(number) {
      const [currentCheckpoint, treeSize] = [checkpoint, size]
      const path =
        number === 0 ? [] : tree.consistencyPath(number, treeSize, await leafReader(leaves, [number - 1, treeSize - 1]))
      return extensionText({ number, path, checkpoint: currentCheckpoint })
    },
    async end(reason) {
      note = { ...note, ended: reason }
      await writeTreeMetadata(disk, directory, note)
    },
    async close() {
      await leaves.close()
      if (keys !== undefined) await promisify<void>((done) => keys.close(done))
    },
  }
}

function damaged(reason: string): never {
  const hint =
    'Existing proofs stay valid. Restore the directory from a backup of its newest state, or start a new tree in another directory.'
  throw new SkeinError({ ...failure('data-mismatch', reason), hint })
}

/**
 * Returns the last block of leaves that starts before `revision`, because that revision's first changes may be in it.
 */
function blockBefore(blockStarts: readonly number[], revision: number): number {
  let [low, high] = [0, blockStarts.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((blockStarts[middle] as number) < revision) low = middle + 1
    else high = middle
  }
  return Math.max(low - 1, 0)
}

/** Loads the blocks that contain the leaves at `indexes`, and returns a synchronous lookup of their leaf hashes. */
async function leafReader(leaves: Leaves, indexes: readonly number[]): Promise<LeafAt> {
  const blocks = new Map<number, readonly Leaf[]>()
  for (const index of indexes) {
    const number = Math.floor(index / BLOCK_LEAVES)
    if (!blocks.has(number)) blocks.set(number, await leaves.block(number))
  }
  return (index) => {
    const leaf = blocks.get(Math.floor(index / BLOCK_LEAVES))?.[index % BLOCK_LEAVES]
    if (leaf === undefined) throw new Error(`leaf ${index} of the Merkle tree was needed for a proof, but not loaded`)
    return leaf.hash
  }
}
