/**
 * The client for blob transfers between servers. It uses dedicated connections, so that blobs never delay Raft traffic.
 */
import { EMPTY, err, failure, ok, type Failure, type Done } from '../../platform/base/index.ts'
import type { BlobName, BlobReader, BlobWriter, BlobWrite } from '../../storage/blobs/index.ts'
import type { CallResult, OpenStream, ServerConnection } from '../../client/rpc/index.ts'
import type { BlobStatsResponse, ScrubRequest, ServerScrub } from '../../protocol/wire/index.ts'
import { BLOB_PATHS, BLOB_STATS_RESPONSE, BLOB_RANGE, SCRUB_REQUEST, SERVER_SCRUB } from '../../protocol/wire/index.ts'
import type { Address, World } from '../../platform/world/index.ts'

/** The write deadline is long enough for a 5 GiB blob. PING detects dead peers much sooner. */
const WRITE_MS = 86_400_000
const READ_MS = 10_000
/** Less than a client waits for the status of all servers. */
const SCRUB_STATUS_MS = 3_000
/** What one call asks for. It must arrive within `READ_MS`, also on a slow link that many reads share. */
const READ_BYTES = 262_144
/**
 * The limit on unacknowledged bytes per blob upload to a peer. With one more message it still fits the stream's
 * flow-control window.
 */
const MAX_WAITING_BYTES = 524_288

export type Peers = {
  readonly write: (server: Address, blob: BlobName, write: BlobWrite) => BlobWriter
  readonly read: (server: Address, blob: BlobName, from: number, to: number) => BlobReader
  /** Fetches a server's statistics per placement group. Calls back with undefined on failure or timeout. */
  readonly tallies: (server: Address, untilMs: number, done: (response: BlobStatsResponse | undefined) => void) => void
  readonly scrub: (server: Address, request: ScrubRequest, done: Done<ServerScrub>) => void
}

export type PeersContext = {
  readonly world: World
  readonly token: () => string
  /** Borrows a connection to a peer for one RPC. `release` must be called when the RPC ends. */
  readonly borrow: (server: Address) => { readonly connection: ServerConnection; readonly release: () => void }
}

export function createPeers({ world, token, borrow }: PeersContext): Peers {
  const metadata = (): ReadonlyMap<string, string> => new Map([['token', token()]])
  return {
    write(server, blob, { onRoom, onFailure, rewriteBytes }) {
      const { connection, release } = borrow(server)
      let stream: OpenStream | undefined
      /** Blob data buffered until the gRPC stream to the peer opens. */
      let buffered: Uint8Array[] = []
      /** The sizes of unacknowledged messages. The peer acknowledges each one. */
      let sent: number[] = []
      let waitingBytes = 0
      let isFull = false
      let finished: (() => void) | undefined
      let isFinished = false
      const end = (): void => {
        isFinished = true
        buffered = []
        sent = []
        waitingBytes = 0
        release()
      }
      const taken = (): void => {
        waitingBytes -= sent.shift() ?? 0
        if (!isFull || waitingBytes >= MAX_WAITING_BYTES) return
        isFull = false
        if (finished === undefined) onRoom()
      }
      const cancel = connection.stream(
        { path: BLOB_PATHS.write, metadata: metadata(), deadlineMs: world.clock.monotonicMs() + WRITE_MS },
        (opened) => {
          stream = opened
          opened.send(
            BLOB_RANGE.encode({ ...blob, from: 0, to: 0, ...(rewriteBytes !== undefined && { rewriteBytes }) }),
          )
          for (const bytes of buffered) opened.send(bytes)
          buffered = []
          if (finished !== undefined) opened.halfClose()
        },
        {
          onMessage(message) {
            if (isFinished) return
            if (message.length === 0) return taken()
            end()
            finished?.()
          },
          onEnd(done) {
            if (isFinished) return
            end()
            onFailure(failureOf(server, done))
          },
        },
      )
      return {
        get waitingBytes() {
          return waitingBytes
        },
        write(bytes) {
          if (isFinished) return true
          waitingBytes += bytes.length
          sent.push(bytes.length)
          if (stream === undefined) buffered.push(bytes)
          else stream.send(bytes)
          isFull = waitingBytes >= MAX_WAITING_BYTES
          return !isFull
        },
        finish(done) {
          finished = done
          stream?.halfClose()
        },
        drop() {
          if (isFinished) return
          end()
          cancel()
        },
      }
    },

    read(server, blob, from, to) {
      let at = from
      let settle: (() => void) | undefined
      return {
        next(done) {
          if (at >= to) return world.endOfTurn(() => done(ok(EMPTY)))
          const { connection, release } = borrow(server)
          /** Marks the read RPC as finished and releases its connection. Returns false if it had already finished. */
          const isFirst = (): boolean => {
            if (settle !== abandonIfFirst) return false
            settle = undefined
            release()
            return true
          }
          let abandon = (): unknown => undefined
          const abandonIfFirst = (): void => void (isFirst() && abandon())
          // Set `settle` before starting the RPC: on a closed connection, `connection.call` completes synchronously.
          settle = abandonIfFirst
          abandon = connection.call(
            {
              path: BLOB_PATHS.read,
              metadata,
              message: BLOB_RANGE.encode({ ...blob, from: at, to: Math.min(to, at + READ_BYTES) }),
              deadlineMs: world.clock.monotonicMs() + READ_MS,
              // Fail fast on a silent peer, so that the read fails over to another replica.
              onSilent: () =>
                isFirst() &&
                done(err(failure('connection-lost', `cannot read the blob ${blob.id}: ${server} does not answer`))),
            },
            (stepDone) => {
              if (!isFirst()) return undefined
              const { message } = stepDone
              if (message === undefined || message.length === 0) return done(err(failureOf(server, stepDone)))
              at += message.length
              return done(ok(message))
            },
          )
          return undefined
        },
        close: () => settle?.(),
      }
    },

    scrub: (server, request, done) => requestScrub({ world, token, borrow }, server, request, done),

    tallies(server, untilMs, done) {
      const requestRange = (isFirst: boolean): void => {
        const { connection, release } = borrow(server)
        const request = { path: BLOB_PATHS.tallies, metadata, message: EMPTY, deadlineMs: untilMs }
        connection.call(request, ({ message, outcome }) => {
          release()
          // Retry the statistics RPC once: after a peer reboots, only the next call reveals that the old connection is
          // dead.
          if (isFirst && outcome === 'unknown' && world.clock.monotonicMs() < untilMs) return requestRange(false)
          const response = message === undefined ? undefined : BLOB_STATS_RESPONSE.decode(message)
          return done(response?.ok === true ? response.value : undefined)
        })
      }
      requestRange(true)
    },
  }
}

function requestScrub(context: PeersContext, server: Address, request: ScrubRequest, done: Done<ServerScrub>): void {
  const { connection, release } = context.borrow(server)
  const metadata = (): ReadonlyMap<string, string> => new Map([['token', context.token()]])
  const deadlineMs = context.world.clock.monotonicMs() + SCRUB_STATUS_MS
  connection.call(
    { path: BLOB_PATHS.scrub, metadata, message: SCRUB_REQUEST.encode(request), deadlineMs },
    (result) => {
      release()
      if (result.message !== undefined) return done(SERVER_SCRUB.decode(result.message))
      return done(err(failure('unreachable', result.status.message || 'it does not respond')))
    },
  )
}

const PEER_CODES = ['disk-full', 'not-found', 'data-corrupt', 'disk-failed', 'too-many-requests'] as const

function failureOf(server: Address, { status, outcome }: CallResult): Failure {
  const code = status.metadata?.get('skein-code')
  const known = PEER_CODES.find((one) => one === code)
  if (known !== undefined) return failure(known, `${server}: ${status.message}`)
  return failure('connection-lost', `${server} did not complete the transfer: ${status.message || outcome}`)
}
