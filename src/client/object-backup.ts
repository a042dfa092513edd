/** Root-only calls to back up and restore a cluster's S3 objects. Applications use the S3 API instead. */
import { crc32, EMPTY, failure, ok, readU32, refuse, SkeinError, type Result } from '../platform/base/index.ts'
import { GRPC_STATUS, type Metadata } from '../protocol/http/index.ts'
import {
  BATCH_RESULTS,
  BATCHED_OBJECTS,
  batchedBytes,
  PACKS_METADATA,
  RESTORE_BATCH,
  type BatchedObject,
  type BatchResult,
  type RestoreBatch,
  PIN_RESPONSE,
  RESTORE_RESPONSE,
  OBJECT_BLOB,
  encodePinRequest,
  BLOB_RANGE,
  encodeRestoreBucketRequest,
  RESTORE_OBJECT_REQUEST,
  RESTORE_KEY_REQUEST,
  NOTE_BACKUP_REQUEST,
  OBJECT_BACKUP_PATHS,
  type NoteBackupRequest,
  type ObjectBlob,
  type PinAction,
  type BlobRange,
  type RestoreBucketRequest,
  type RestoreObjectRequest,
  type RestoreKeyRequest,
  type RestoreResponse,
} from '../protocol/wire/index.ts'
import type { Address, World } from '../platform/world/index.ts'
import { createCalls, classifyFailure, type Calls, type OpenStream, type ClientOptions } from './rpc/index.ts'
import type { BackupSession } from './backup-session.ts'
import { openBackupSession, openSnapshot, type MaintenanceHost, type SnapshotPart } from './maintenance.ts'
import { maintenanceHost } from './server-calls.ts'

/** The RPCs that back up and restore S3 objects. Every method rejects with `SkeinError`. */
export interface ObjectBackupCalls {
  /**
   * Manages the pin that keeps blobs from deletion during a backup. Resolves with the object metadata space's revision,
   * or 0 if the pin is gone or there are no objects.
   */
  hold(id: string, act: PinAction): Promise<number>
  /** Streams a snapshot of the object metadata space, like `maintenance.snapshot`. It may have pointers into packs. */
  snapshot(server?: Address): AsyncIterable<SnapshotPart>
  /** Lets the object metadata space take part in the backup's instant. */
  backupSession(): BackupSession
  /** Reads a range of a blob. May return fewer bytes than requested. */
  readBlob(range: BlobRange): Promise<Uint8Array>
  /** Uploads a blob of an object being restored, and resolves with its entry for the object's blob list. */
  writeBlob(blob: ObjectBlob, content: AsyncIterable<Uint8Array>): Promise<Uint8Array>
  /** Restores an object's metadata, unless the object already exists. */
  restoreFile(file: RestoreObjectRequest): Promise<RestoreResponse>
  /** Restores small objects within `BATCH_LIMITS`, and resolves with a result for each. Idempotent. */
  restoreBatch(batch: RestoreBatch, objects: readonly BatchedObject[]): Promise<readonly BatchResult[]>
  restoreBucket(bucket: RestoreBucketRequest): Promise<RestoreResponse>
  restoreKey(key: RestoreKeyRequest): Promise<RestoreResponse>
  /** Records in the cluster that a full backup has completed, just now or at `madeMs`. */
  noteBackup(backup?: Partial<NoteBackupRequest>): Promise<void>
  close(): void
}

export function connectObjectBackup(world: World, options: ClientOptions): ObjectBackupCalls {
  const calls = createCalls(world, options)
  const host = savingPacks(maintenanceHost(calls))
  const invoke = <T>(
    path: string,
    writes: boolean,
    message: Uint8Array,
    decode: (bytes: Uint8Array) => Result<T>,
  ): Promise<T> => calls.call({ path, writes, message, decode }, undefined)
  return {
    hold: async (id, act) =>
      (await invoke(OBJECT_BACKUP_PATHS.hold, true, encodePinRequest({ id, act }), PIN_RESPONSE.decode)).revision,
    snapshot: (server) => ({
      [Symbol.asyncIterator]: () => openSnapshot(host, OBJECT_BACKUP_PATHS.snapshot, server, 'skein'),
    }),
    backupSession: () => openBackupSession(host, OBJECT_BACKUP_PATHS.snapshot),
    readBlob: (range) => invoke(OBJECT_BACKUP_PATHS.readBlob, false, BLOB_RANGE.encode(range), checkedBytes),
    writeBlob: (blob, content) => upload(calls, OBJECT_BACKUP_PATHS.writeBlob, OBJECT_BLOB.encode(blob), content),
    restoreBatch: (batch, objects) => restoreBatch(calls, batch, objects),
    restoreFile: (file) =>
      invoke(OBJECT_BACKUP_PATHS.restoreFile, !file.asks, RESTORE_OBJECT_REQUEST.encode(file), RESTORE_RESPONSE.decode),
    restoreBucket: (bucket) =>
      invoke(OBJECT_BACKUP_PATHS.restoreBucket, true, encodeRestoreBucketRequest(bucket), RESTORE_RESPONSE.decode),
    restoreKey: (key) =>
      invoke(OBJECT_BACKUP_PATHS.restoreKey, true, RESTORE_KEY_REQUEST.encode(key), RESTORE_RESPONSE.decode),
    noteBackup: async ({ madeMs = 0, lacksInstant = false } = {}) =>
      void (await invoke(
        OBJECT_BACKUP_PATHS.noteBackup,
        true,
        NOTE_BACKUP_REQUEST.encode({ madeMs, lacksInstant }),
        () => ok({}),
      )),
    close: () => calls.invoker.close(),
  }
}

const savingPacks = (host: MaintenanceHost): MaintenanceHost => ({
  ...host,
  authorize: (done) =>
    host.authorize((metadata) =>
      done(metadata instanceof Map ? new Map([...metadata, [PACKS_METADATA, 'true']]) : metadata),
    ),
})

const BATCH_MESSAGE_BYTES = 262_144

function* messagesOf(objects: readonly BatchedObject[]): Generator<Uint8Array> {
  let [from, sizeBytes] = [0, 0]
  for (const [at, object] of objects.entries()) {
    sizeBytes += batchedBytes(object)
    if (sizeBytes < BATCH_MESSAGE_BYTES && at < objects.length - 1) continue
    yield BATCHED_OBJECTS.encode({ objects: objects.slice(from, at + 1) })
    from = at + 1
    sizeBytes = 0
  }
}

async function restoreBatch(
  calls: Calls,
  batch: RestoreBatch,
  objects: readonly BatchedObject[],
): Promise<readonly BatchResult[]> {
  const path = OBJECT_BACKUP_PATHS.restoreBatch
  const response = BATCH_RESULTS.decode(await upload(calls, path, RESTORE_BATCH.encode(batch), messagesOf(objects)))
  if (!response.ok) throw new SkeinError(response.error)
  const { results } = response.value
  if (results.length === objects.length) return results
  return refuse('outcome-unknown', `a server has answered for ${results.length} of ${objects.length} restored objects`)
}

/** Verifies a blob's CRC-32, so that corruption on a plaintext connection cannot enter a backup. */
function checkedBytes(response: Uint8Array): Result<Uint8Array> {
  const bytes = response.subarray(4)
  if (response.length >= 4 && readU32(response, 0) === crc32(bytes)) return ok(bytes)
  return { ok: false, error: failure('data-corrupt', 'the content of an object was corrupted in transit') }
}

const UPLOAD_TIMEOUT_MS = 86_400_000
/** The flow-control window of a blob upload: the maximum unacknowledged bytes. */
const MAX_UNACKED_BYTES = 1_048_576

/**
 * Streams a header and content to one server, and resolves with its last message. The caller handles retries, since they
 * must re-read the content.
 */
async function upload(
  { world, connections, balancer, authorize }: Calls,
  path: string,
  header: Uint8Array,
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<Uint8Array> {
  const serverIndex = balancer.pick(new Set()) ?? 0
  const to = connections[serverIndex]
  if (to === undefined) refuse('unreachable', 'cannot upload content: the client has no such endpoint')
  const metadata = await new Promise<Metadata>((resolve, reject) =>
    authorize((result) => (result instanceof Map ? resolve(result) : reject(new SkeinError(result as never)))),
  )
  let stream: OpenStream | undefined
  let written: Uint8Array | undefined
  let problem: SkeinError | undefined
  let isFinished = false
  const sent: number[] = []
  let waitingBytes = 0
  let wake = (): void => {}
  const until = async (isReady: () => boolean): Promise<void> => {
    const isDone = (): boolean => isFinished || isReady()
    while (!isDone())
      await new Promise<void>((resolve) => {
        wake = resolve
      })
    if (problem !== undefined) throw problem
  }
  const cancel = to.stream(
    { path, metadata, deadlineMs: world.clock.monotonicMs() + UPLOAD_TIMEOUT_MS },
    (opened) => {
      stream = opened
      wake()
    },
    {
      onMessage(message) {
        if (message.length > 0) written = message.slice()
        else waitingBytes -= sent.shift() ?? 0
        wake()
      },
      onEnd(ended) {
        isFinished = true
        if (ended.status.code !== GRPC_STATUS.ok) {
          const { error, isServerHealthy } = classifyFailure(to.address, ended, false)
          // Eject the server, or the caller's retries would all pick it again.
          if (!isServerHealthy) balancer.failed(serverIndex)
          problem = new SkeinError(error)
        }
        wake()
      },
    },
  )
  try {
    await until(() => stream !== undefined)
    stream?.send(header)
    for await (const bytes of content) {
      await until(() => waitingBytes < MAX_UNACKED_BYTES)
      if (bytes.length === 0) continue
      sent.push(bytes.length)
      waitingBytes += bytes.length
      stream?.send(bytes)
    }
    stream?.halfClose()
    await until(() => written !== undefined)
  } finally {
    if (!isFinished) cancel()
  }
  return written ?? EMPTY
}
