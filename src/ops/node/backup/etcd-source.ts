/** Converts an etcd snapshot, or the data directory of a stopped etcd, to a temporary Skein backup. */
import { createHash } from 'node:crypto'
import { closeSync, existsSync, fstatSync, openSync, readSync, statSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { failure, refuse, SkeinError } from '../../../platform/base/index.ts'
import { backupOfEtcd } from '../../../replication/replica/index.ts'
import { ETCD_LEASE, etcdNumber, isBolt, openBolt, type BoltSource } from '../../../protocol/wire/index.ts'
import { nodeChecksums } from '../../../platform/world/node/index.ts'
import type { EtcdFileSummary } from '../../restore/index.ts'
import { unwritable, withTemporaryDirectory } from '../index.ts'
import { createDiskSorter } from './disk-sorter.ts'
import { firstMissing } from './etcd-log.ts'
import { claimScratchPrefix } from './scratch-directory.ts'

const DIGEST_BYTES = 32
const READ_BYTES = 1024 * 1024
const HEAD_BYTES = 64
/** Converting an etcd file yields to the event loop this often, so that Ctrl-C is handled. */
const STEP_MS = 100
const SAVE_HINT = 'Save a snapshot of that etcd, and name its file here: etcdctl snapshot save FILE'

/**
 * Calls `use` with the path of a Skein backup: `path` itself, or a verified temporary conversion if etcd wrote `path`.
 */
export async function withBackup<T>(
  path: string,
  use: (file: string, etcd?: EtcdFileSummary) => Promise<T>,
): Promise<T> {
  const isDirectory = statSync(path).isDirectory()
  const database = isDirectory ? join(path, 'member', 'snap', 'db') : path
  if (isDirectory && !existsSync(database))
    refuse(
      'not-found',
      `${path} is a directory with no backup, and no data directory of etcd`,
      'Name the file of a backup.',
    )
  const file = openSync(database, 'r')
  try {
    const head = Buffer.alloc(HEAD_BYTES)
    if (isBolt(head.subarray(0, readSync(file, head, 0, HEAD_BYTES, 0)))) {
      return await withTemporaryDirectory(claimScratchPrefix(), async (directory) => {
        const target = join(directory, 'backup')
        const etcd = await convert(file, isDirectory ? path : undefined, target).catch((error: unknown) => {
          if (!(error instanceof SkeinError) || error.code === 'disk-full') throw error
          const { code, retryable, hint, details } = error
          throw new SkeinError({ code, retryable, hint, details, message: `${path}: ${error.message}` })
        })
        return use(target, etcd)
      })
    }
  } finally {
    closeSync(file)
  }
  if (isDirectory) refuse('backup-damaged', `${database} is not a bbolt file`)
  return use(path)
}

async function convert(file: number, dataDirectory: string | undefined, target: string): Promise<EtcdFileSummary> {
  const { size } = fstatSync(file)
  // bbolt files are a multiple of 512 bytes, so a remainder of 32 is a snapshot's SHA-256 trailer.
  const hasDigest = dataDirectory === undefined && size % 512 === DIGEST_BYTES
  const source: BoltSource = {
    sizeBytes: size - (hasDigest ? DIGEST_BYTES : 0),
    read(offset, length) {
      const bytes = Buffer.allocUnsafeSlow(length)
      if (readSync(file, bytes, 0, length, offset) < length) damaged(`it ends before byte ${offset + length}`)
      return bytes
    },
  }
  const db = openBolt(source)
  if (dataDirectory !== undefined) rejectUnappliedWal(dataDirectory, db)
  else if (!hasDigest)
    damaged('it has no checksum at its end: it is truncated, or is an etcd database rather than a snapshot', SAVE_HINT)
  else await checkDigest(source)

  const directory = join(target, '..')
  const sorters = { versions: createDiskSorter(directory), attached: createDiskSorter(directory) }
  const output = openSync(target, 'wx', 0o600)
  try {
    const chunks = backupOfEtcd(db, sorters, nodeChecksums)
    let yieldedAt = performance.now()
    for (let chunk = chunks.next(); ; chunk = chunks.next()) {
      if (chunk.done === true) {
        if (openBolt(source).transaction !== db.transaction)
          damaged('it was written while it was read, so its etcd is running', SAVE_HINT)
        return { ...chunk.value, kind: dataDirectory === undefined ? 'snapshot' : 'data directory', sizeBytes: size }
      }
      write(output, chunk.value, directory)
      if (performance.now() - yieldedAt < STEP_MS) continue
      await nextTurn()
      yieldedAt = performance.now()
    }
  } finally {
    closeSync(output)
    sorters.versions.close()
    sorters.attached.close()
  }
}

function write(file: number, bytes: Uint8Array, directory: string): void {
  try {
    for (let offset = 0; offset < bytes.length;) offset += writeSync(file, bytes, offset)
  } catch (error) {
    unwritable(directory, error, ', or set TMPDIR')
  }
}

async function checkDigest(source: BoltSource): Promise<void> {
  const { sizeBytes } = source
  const digest = createHash('sha256')
  for (let offset = 0; offset < sizeBytes; offset += READ_BYTES) {
    digest.update(source.read(offset, Math.min(READ_BYTES, sizeBytes - offset)))
    await nextTurn()
  }
  if (!digest.digest().equals(source.read(sizeBytes, DIGEST_BYTES))) damaged('it was changed: its SHA-256 is wrong')
}

/** Rejects an etcd data directory whose WAL has acknowledged writes that its database lacks, as after a kill. */
function rejectUnappliedWal(dataDirectory: string, db: ReturnType<typeof openBolt>): void {
  const log = join(dataDirectory, 'member', 'wal')
  if (!existsSync(log)) damaged(`there is no ${log}, so the database may be incomplete`, SAVE_HINT)
  const leases = new Set<bigint>()
  for (const { value } of db.pairs('lease')) {
    const lease = ETCD_LEASE.decode(value)
    if (lease.ok) leases.add(lease.value.id)
  }
  let applied = 0
  for (const { key, value } of db.pairs('meta'))
    if (Buffer.from(key).toString() === 'consistent_index') applied = etcdNumber(value) ?? 0
  const missing = firstMissing(log, applied, (id) => leases.has(id))
  if (missing === undefined) return
  const hint = 'Start that etcd once more, save a snapshot of it, and name its file here: etcdctl snapshot save FILE'
  damaged(
    `its log may have changes that its database lacks, from entry ${missing} on: etcd did not shut down cleanly`,
    hint,
  )
}

function damaged(message: string, hint?: string): never {
  throw new SkeinError({ ...failure('backup-damaged', message), ...(hint !== undefined && { hint }) })
}
