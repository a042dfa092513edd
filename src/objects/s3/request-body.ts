/**
 * Receives a request body: small ones in memory, large ones streamed into a blob with backpressure. Size, total memory
 * and minimum transfer rate are bounded, so that a slowloris client cannot hold memory.
 */
import { concatBytes, EMPTY, ok, type Done, type Result } from '../../platform/base/index.ts'
import type { Blobs, BlobUpload, WrittenBlob } from '../../storage/blobs/index.ts'
import type { HttpExchange } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import type { Clock, Timer } from '../../platform/world/index.ts'
import type { BodyVerifier, ContentSummary } from './body-verifier.ts'
import { blobWriteError, s3Error, type S3Error } from './errors.ts'

/**
 * A client must upload at least `PACE_BYTES` per `PACE_MS`. Intervals in which the server applied backpressure are
 * exempt.
 */
const PACE_BYTES = 65_536
const PACE_MS = 20_000
/** The memory limit for all request bodies together. */
const MAX_HELD_BYTES = 67_108_864

/** The memory currently held by all request bodies. */
export type BodyMemory = { bytes: number }

/** A received body: either in `bytes`, or in `blob` with `bytes` empty. */
export type ReceivedBody = ContentSummary & { readonly bytes: Uint8Array; readonly blob: WrittenBlob | undefined }

export type BodyReceiver = HttpExchange & {
  /**
   * Releases the body's share of the server's memory limit. Call it after responding: the S3 operation holds the body
   * until then.
   */
  end(): void
  /** Starts enforcing the minimum transfer rate. */
  begin(): void
}

export type BodyReceiverContext = {
  readonly clock: Pick<Clock, 'setTimer'>
  readonly held: BodyMemory
  readonly out: Pick<HttpOutput, 'pause' | 'resume'>
  /** The blob store, for bodies larger than `inlineBytes`. Undefined if the body must stay in memory. */
  readonly blobs: Blobs | undefined
  readonly inlineBytes: number
  readonly limitBytes: number
  /** The error for a body over `limitBytes`. */
  readonly excess: Result<never, S3Error>
}

/**
 * Receives one request body. `compare` creates its verifier, which emits decoded content. `done` is called once, unless
 * the client disconnects first.
 */
export function createBodyReceiver(
  context: BodyReceiverContext,
  compare: (onContent: (bytes: Uint8Array) => void) => BodyVerifier,
  done: Done<ReceivedBody, S3Error>,
): BodyReceiver {
  const { clock, held, out, blobs, inlineBytes, limitBytes, excess } = context
  let inMemory: Uint8Array[] = []
  let memoryBytes = 0
  let [sizeBytes, receivedBytes, countedBytes, heldBytes] = [0, 0, 0, 0]
  let blob: BlobUpload | undefined
  let isPaused = false
  /** Whether the server applied backpressure to the client since the last check of the minimum upload rate. */
  let wasPaused = false
  let isComplete = false
  let isFinished = false
  let timer: Timer | undefined

  const count = (): void => {
    const now = memoryBytes + (blob?.waitingBytes ?? 0)
    held.bytes += now - heldBytes
    heldBytes = now
  }
  const end = (): void => {
    isFinished = true
    timer?.cancel()
    blob?.drop()
    inMemory = []
    memoryBytes = 0
    blob = undefined
    count()
  }
  const reject = (reason: Result<never, S3Error>): void => {
    if (isFinished) return
    end()
    done(reason)
  }
  const watchPace = (): void => {
    timer = clock.setTimer(PACE_MS, () => {
      if (!wasPaused && receivedBytes - countedBytes < PACE_BYTES) return reject(TOO_SLOW)
      countedBytes = receivedBytes
      wasPaused = isPaused
      return watchPace()
    })
  }
  const pause = (): void => {
    if (isPaused || isComplete) return
    isPaused = true
    wasPaused = true
    out.pause()
  }
  const beginBlob = (store: Blobs): void => {
    blob = store.begin({
      onRoom() {
        count()
        if (!isPaused || isFinished) return
        isPaused = false
        out.resume()
      },
      onFailure: (reason) => reject(blobWriteError(reason)),
    })
    for (const bytes of inMemory) if (!blob.write(bytes)) pause()
    inMemory = []
    memoryBytes = 0
  }
  const verifier = compare((bytes) => {
    if (isFinished) return
    sizeBytes += bytes.length
    if (sizeBytes > limitBytes) return reject(excess)
    if (blob !== undefined) {
      if (!blob.write(bytes)) pause()
      return undefined
    }
    inMemory.push(bytes)
    memoryBytes += bytes.length
    if (blobs !== undefined && memoryBytes > inlineBytes) beginBlob(blobs)
    return undefined
  })

  return {
    begin() {
      if (!isFinished && !isComplete) watchPace()
    },
    isOpenEnded: true,
    expectsContinue: true,
    onBody(bytes) {
      if (isFinished) return
      receivedBytes += bytes.length
      const taken = verifier.push(bytes)
      if (!taken.ok) return reject(taken)
      count()
      if (held.bytes > MAX_HELD_BYTES) reject(SLOW_DOWN)
    },
    onBodyEnd() {
      if (isFinished) return
      isComplete = true
      timer?.cancel()
      const described = verifier.end()
      if (!described.ok) return reject(described)
      if (blob !== undefined)
        return blob.finish((written) => done(ok({ ...described.value, bytes: EMPTY, blob: written })))
      const bytes = inMemory.length === 1 ? (inMemory[0] as Uint8Array) : concatBytes(inMemory)
      return done(ok({ ...described.value, bytes, blob: undefined }))
    },
    onWritable() {},
    onCancel() {
      // Once the body is complete, the operation continues even if the client disconnects.
      if (!isFinished && !isComplete) end()
    },
    end,
  }
}

/** The maximum size of a PutObject or UploadPart body, as in S3. */
export const MAX_PART_BYTES = 5_368_709_120

export function tooLarge(limitBytes: number): Result<never, S3Error> {
  const limitText = limitBytes >= MAX_PART_BYTES ? '5 GiB' : `${limitBytes / 1_048_576} MiB`
  return s3Error(
    'EntityTooLarge',
    `The request body exceeds this operation’s limit of ${limitText} (${limitBytes} bytes).`,
  )
}

const TOO_SLOW = s3Error(
  'RequestTimeout',
  `A client must send at least ${PACE_BYTES} bytes in ${PACE_MS / 1000} seconds.`,
)
export const SLOW_DOWN: Result<never, S3Error> = s3Error('SlowDown', 'Too many uploads are in progress: try again.')
