/** Saves one space to a file, which is renamed into place only when it is complete, verified and fsynced. */
import {
  closeSync,
  createReadStream,
  existsSync,
  fsyncSync,
  lstatSync,
  openSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { BackupSummary } from '../../../cluster/member/index.ts'
import { refuse, SkeinError } from '../../../platform/base/index.ts'
import { nodeChecksums } from '../../../platform/world/node/index.ts'
import {
  hasMarkerAfter,
  tearIn,
  verifiedChunks,
  NO_QUORUM_HINT,
  PARTLY_RESTORED,
  TORN,
  type SpaceSource,
} from '../../backup/index.ts'
import { summaryOf } from '../backup-files/index.ts'
import { syncDirectory, temporaryAt, unwritable } from '../index.ts'
import { decrypted, type FileKey } from './encrypted-files.ts'
import type { EtcdFileSummary } from '../../restore/index.ts'
import { withBackup } from './etcd-source.ts'

export type SaveFileOptions = FileKey & {
  readonly replaces: boolean
  /** Rejects a backup that is not in etcd's format. */
  readonly isForEtcd: boolean
}

export type VerifiedFile = (
  | { readonly type: 'skein'; readonly summary: BackupSummary }
  | { readonly type: 'etcd'; readonly summary: EtcdFileSummary }
) & {
  /** The space was saved during an unfinished restore. */
  readonly isPartial: boolean
  /** Why a sharded space may have half of a transaction across shards. */
  readonly tear?: string | undefined
}

/** Reads a whole backup or etcd snapshot, which verifies its checksums. */
export async function verifyFile(path: string, key: FileKey): Promise<VerifiedFile> {
  const plaintext = decrypted(path, key)
  if (plaintext !== undefined) return verifyChunks(plaintext)
  return withBackup(path, async (file, etcd) => {
    if (etcd !== undefined)
      return { type: 'etcd', summary: etcd, isPartial: (await verifyChunks(createReadStream(file))).isPartial }
    return verifyChunks(createReadStream(file)).catch(async (error: unknown) => {
      // This reader's errors name the file.
      await summaryOf(file)
      throw error
    })
  })
}

async function verifyChunks(plaintext: AsyncIterable<Uint8Array>): Promise<VerifiedFile> {
  let tear: string | undefined
  let isPartial = false
  const chunks = verifiedChunks({ world: nodeChecksums }, plaintext, {
    onPairs(pairs, header) {
      tear ??= tearIn(header, pairs)
      isPartial = hasMarkerAfter(header, pairs, isPartial)
    },
  })
  for (;;) {
    const chunk = await chunks.next()
    if (chunk.done === true) return { type: 'skein', summary: chunk.value, tear, isPartial }
  }
}

export function rejectExisting(file: string, { replaces }: SaveFileOptions): void {
  if (replaces || lstatSync(file, { throwIfNoEntry: false }) === undefined) return
  refuse('already-exists', `${file} exists already`, 'Choose another name, or replace it with --force.')
}

const ETCD_FORMAT_LIMITS = 'Available and sharded spaces have no revisions: save them without --as.'

export async function saveFile(source: SpaceSource, file: string, options: SaveFileOptions): Promise<VerifiedFile> {
  const minRevision = await source.minRevision()
  const path = resolve(file)
  const { path: unfinished, remove } = temporaryAt(`${path}.unfinished`)
  try {
    const saved = await receiveSince(minRevision, source, async (chunks) => {
      await write(options.cipher?.encrypt(chunks, options.label ?? '') ?? chunks, path, unfinished)
      return verifyFile(unfinished, options)
    })
    if (options.isForEtcd && saved.type !== 'etcd')
      refuse('unimplemented', `${file} was not written, because etcd could not load it`, ETCD_FORMAT_LIMITS)
    // The backup lacks committed writes: the server that sent it was partitioned from the quorum.
    if (saved.summary.revision < minRevision)
      refuse(
        'no-leader',
        `the backup ends at revision ${saved.summary.revision}, but revision ${minRevision} was written before it`,
        NO_QUORUM_HINT,
      )
    // Check again: another program may have created the destination file during the download.
    rejectExisting(file, options)
    if (saved.isPartial && existsSync(path))
      refuse(
        'restoring',
        `a part of the space must not replace ${file}: ${PARTLY_RESTORED}`,
        'Complete the restore first, or choose another name.',
      )
    if (saved.tear !== undefined && (await isConsistentBackup(path, options)))
      refuse(
        'compacted',
        `the new backup must not replace ${file}: it ${TORN}: ${saved.tear}`,
        'Choose another name, or run it again. A snapshot needs permission to write the space.',
      )
    onDisk(path, () => renameSync(unfinished, path))
    await syncDirectory(dirname(path)).catch((error: unknown) => unwritable(path, error))
    return saved
  } finally {
    remove()
  }
}

async function isConsistentBackup(path: string, key: FileKey): Promise<boolean> {
  if (!existsSync(path)) return false
  try {
    return (await verifyFile(path, key)).tear === undefined
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return error.code !== 'backup-damaged'
  }
}

const UNAVAILABLE: ReadonlySet<string> = new Set(['unreachable', 'no-leader', 'connection-lost'])

/**
 * Downloads a backup at revision `least` or later. Tries the other servers if the first one lags, for example because
 * it is partitioned or its disk is full.
 */
async function receiveSince(
  minRevision: number,
  source: SpaceSource,
  receive: (chunks: AsyncIterable<Uint8Array>) => Promise<VerifiedFile>,
): Promise<VerifiedFile> {
  const first = await receive(source.chunks())
  if (first.summary.revision >= minRevision) return first
  for (const server of await source.servers()) {
    try {
      const other = await receive(source.chunks(server))
      if (other.summary.revision >= minRevision) return other
    } catch (error) {
      if (!(error instanceof SkeinError) || !UNAVAILABLE.has(error.code)) throw error
    }
  }
  return first
}

async function write(chunks: AsyncIterable<Uint8Array>, path: string, unfinished: string): Promise<void> {
  const file = onDisk(path, () => openSync(unfinished, 'w', 0o600))
  try {
    for await (const bytes of chunks) onDisk(path, () => writeFileSync(file, bytes))
    onDisk(path, () => fsyncSync(file))
  } finally {
    closeSync(file)
  }
}

function onDisk<T>(path: string, action: () => T): T {
  try {
    return action()
  } catch (error) {
    return unwritable(path, error)
  }
}
