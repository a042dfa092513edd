/**
 * Reads and writes the object metadata space from any server, with retries.
 *
 * Guarantees: (1) reads are linearizable; (2) a transaction takes effect at most once, because retries are deduplicated
 * by session; (3) every request completes by its deadline.
 */
import {
  EMPTY,
  err,
  fullFailure,
  labChecksEnabled,
  ok,
  PHRASE,
  type Done,
  type Err,
  type Result,
  type AnyFailure,
  type Full,
  type Failure,
} from '../../platform/base/index.ts'
import { createSessions, type SessionSlot } from '../../client/rpc/index.ts'
import { toStatus, type InnerCalls } from '../../api/etcd/index.ts'
import { decodeGrpcMessage, type GrpcStatus, type Metadata } from '../../protocol/http/index.ts'
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../protocol/etcd/index.ts'
import type { DescribeResponse } from '../../protocol/wire/index.ts'
import {
  DESCRIBE_RESPONSE,
  DESCRIBE_PATH,
  OBJECT_METADATA_SPACE,
  FREES_METADATA,
  SPACE_METADATA,
} from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { checkFreedBlobs } from './garbage-check.ts'
import { rangeOp } from './transactions.ts'

/** The delay between retries of a metadata request. A Raft election takes about ten times as long. */
const RETRY_DELAY_MS = 100

/** An error of the object metadata store. S3 clients receive its code and message unchanged. */
export type StoreError = {
  readonly code: 'InsufficientStorage' | 'InternalError' | 'InvalidAccessKeyId' | 'ServiceUnavailable' | 'SlowDown'
  readonly message: string
  /** Set if the outcome is unknown: the transaction may have been committed, or may still be. */
  readonly mayHaveEffect?: true
  /** The cause of `InsufficientStorage`. */
  readonly full?: Full
}

/**
 * Exempts a write from the quota: true if it frees capacity or is needed for durability, `later` if it only prepares a
 * later deletion.
 */
export type Frees = boolean | 'later'

export type CommitOptions = {
  readonly untilMs: number
  /**
   * Whether the S3 client has disconnected. Retries then stop, because they could overwrite that client's newer write.
   */
  readonly isCancelled?: () => boolean
  /** Lets the transaction succeed at a full quota even though it contains puts. */
  readonly frees?: Frees
}

export type SpaceStore<Trouble = StoreError> = {
  /** Reads all the given key ranges at one revision. */
  readonly read: (
    ranges: readonly RangeRequest[],
    untilMs: number,
    done: Done<readonly RangeResponse[], Trouble>,
  ) => void
  readonly commit: (request: TxnRequest, options: CommitOptions, done: Done<TxnResponse, Trouble>) => void
  /** Returns the highest revision that this server has seen. Every later write gets a higher one. */
  readonly revision: () => number
}

export type MetadataStore = SpaceStore & {
  /** Whether the space exists. A cluster creates it on first use, and never deletes it. */
  readonly exists: (untilMs: number, done: Done<boolean, StoreError>) => void
  /** Calls back with the space's generation id, which changes if the space is recreated. */
  readonly generation: (untilMs: number, done: Done<bigint, StoreError>) => void
}

export type StoreContext = {
  readonly world: World
  readonly calls: InnerCalls
  /** Returns the auth token that identifies this server as a cluster member. */
  readonly token: () => string
  /** Reads from the catalogue whether the space exists. */
  readonly hasSpace: (untilMs: number, done: Done<boolean>) => void
}

export function createStore({ world, calls, token, hasSpace }: StoreContext): MetadataStore {
  const sessions = createSessions(world)
  /** The object metadata space's generation and a Raft log position, from which session ids are derived. */
  let server: DescribeResponse | undefined
  let newest = 0

  const observeRevision = ({ header }: TxnResponse): void => {
    newest = Math.max(newest, header?.revision ?? 0)
  }

  const outer = (untilMs: number, session: Metadata = NO_SESSION): Parameters<InnerCalls['txn']>[0] => ({
    metadata: new Map([[SPACE_METADATA, OBJECT_METADATA_SPACE], ['token', token()], ...session]),
    commonName: undefined,
    deadlineMs: untilMs,
    cancelled: false,
  })

  /** Retries `attempt` after transient failures until the deadline, or until the caller disconnects. */
  const withRetries = <T>(
    options: CommitOptions,
    done: Done<T, StoreError>,
    attempt: (onResponse: (response: T) => void, failed: (status: GrpcStatus) => void) => void,
  ): void =>
    attempt(
      (response) => done({ ok: true, value: response }),
      (status) => {
        if (!isTransient(status) || world.clock.monotonicMs() + RETRY_DELAY_MS >= options.untilMs)
          return done(storeErrorOf(status))
        return void world.clock.setTimer(RETRY_DELAY_MS, () => {
          if (options.isCancelled?.() === true) done(storeErrorOf(status))
          else withRetries(options, done, attempt)
        })
      },
    )

  const describe = (options: CommitOptions, done: Done<DescribeResponse, StoreError>): void => {
    if (server !== undefined) return done(ok(server))
    return withRetries<DescribeResponse>(options, done, (onResponse, failed) =>
      calls.ask(outer(options.untilMs), DESCRIBE_PATH, EMPTY, {
        decode: DESCRIBE_RESPONSE.decode,
        done(response) {
          server = response
          onResponse(response)
        },
        fail: failed,
      }),
    )
  }

  const write = (
    request: TxnRequest,
    slot: SessionSlot,
    options: CommitOptions,
    done: Done<TxnResponse, StoreError>,
  ): void => {
    if (labChecksEnabled()) checkFreedBlobs([{ type: 'txn', txn: request }])
    const { session, sequence } = slot
    const metadata = new Map([
      ['skein-session', session.id],
      ['skein-seq', String(sequence)],
      ...(options.frees ? ([[FREES_METADATA, options.frees === 'later' ? 'later' : 'now']] as const) : []),
    ])
    let attempts = 0
    let isStale = false
    let mayHaveEffect = false
    const onEnd: Done<TxnResponse, StoreError> = (result) => {
      sessions.settle(slot)
      if (result.ok) observeRevision(result.value)
      // If the session was rejected as stale on the first attempt, nothing was written, so retrying under a new session
      // is safe.
      if (isStale && attempts === 1 && world.clock.monotonicMs() < options.untilMs) store.commit(request, options, done)
      else done(!result.ok && mayHaveEffect ? err({ ...result.error, mayHaveEffect }) : result)
    }
    withRetries<TxnResponse>(options, onEnd, (onResponse, failed) => {
      attempts++
      calls.txn(outer(options.untilMs, metadata), request, onResponse, (status) => {
        mayHaveEffect ||= UNCERTAIN.has(codeOf(status))
        isStale = codeOf(status) === 'session-stale'
        if (isStale) {
          sessions.retire(session)
          server = undefined
        }
        failed(status)
      })
    })
  }

  const store: MetadataStore = {
    exists: (untilMs, done) =>
      withRetries<boolean>({ untilMs }, done, (onResponse, failed) =>
        hasSpace(untilMs, (found) => (found.ok ? onResponse(found.value) : failed(toStatus(found.error)))),
      ),
    generation: (untilMs, done) =>
      describe({ untilMs }, (response) => done(response.ok ? ok(response.value.clusterId) : response)),
    read: (ranges, untilMs, done) =>
      withRetries<TxnResponse>(
        { untilMs },
        (result) => {
          if (result.ok) observeRevision(result.value)
          done(result.ok ? ok(rangesOf(result.value)) : result)
        },
        (onResponse, failed) =>
          calls.txn(outer(untilMs), { compare: [], success: ranges.map(rangeOp), failure: [] }, onResponse, failed),
      ),
    commit: (request, options, done) =>
      describe(options, (described) => {
        if (!described.ok) return done(described)
        const slot = sessions.take(described.value)
        return slot === undefined ? done(SLOW_DOWN) : write(request, slot, options, done)
      }),
    revision: () => newest,
  }
  return store
}

const NO_SESSION: Readonly<Metadata> = new Map()
const problem = (code: StoreError['code'], message: string): Err<StoreError> => err({ code, message })
const noRoom = (full: Full, message: string): Err<StoreError> => err({ code: 'InsufficientStorage', message, full })
const SLOW_DOWN = problem('SlowDown', 'Too many objects are written at once: try again.')

export function rangesOf({ responses }: TxnResponse): readonly RangeResponse[] {
  return responses.flatMap((response) => (response.type === 'range' ? [response.range] : []))
}

const codeOf = (status: GrpcStatus): string | undefined => status.metadata?.get('skein-code')

/** Transient errors: they clear after an election, or once the servers learn of the object metadata space. */
const TRANSIENT: ReadonlySet<string | undefined> = new Set([
  'no-leader',
  'not-leader',
  'timed-out',
  'outcome-unknown',
  'space-elsewhere',
  'connection-lost',
  'unreachable',
])

const UNCERTAIN: ReadonlySet<string | undefined> = new Set(['timed-out', 'outcome-unknown', 'connection-lost'])

const isTransient = (status: GrpcStatus): boolean => TRANSIENT.has(codeOf(status))

function reasonOf({ metadata, message }: GrpcStatus): string {
  const detail = metadata?.get('skein-detail')
  return detail === undefined ? message.replace(/^skein: /, '') : decodeGrpcMessage(detail)
}

export function storeErrorOf(status: GrpcStatus): Result<never, StoreError> {
  const code = codeOf(status)
  // No access key can exist without the space. A caller that has another response for this case calls `exists` first.
  if (code === 'space-unknown') return problem('InvalidAccessKeyId', PHRASE.noObjectStorage)
  if (code === 'too-many-requests') return SLOW_DOWN
  if (code === 'quota-exceeded')
    return noRoom('object-quota', `The ${PHRASE.objectQuota}: delete objects, or raise --object-quota-bytes.`)
  if (code === 'disk-full')
    return noRoom('metadata-disk', `${PHRASE.metadataDiskFull}: free space there, or make it larger.`)
  if (code === 'stopping') return problem('ServiceUnavailable', 'The server is shutting down: try again.')
  if (isTransient(status))
    return problem(
      'ServiceUnavailable',
      `Object metadata (${OBJECT_METADATA_SPACE}) is unavailable: ${reasonOf(status)}. Try again.`,
    )
  return problem('InternalError', status.message)
}

/** The failure for a full quota or disk, which a client must not take for an outage and retry. Otherwise undefined. */
export const storageFailureOf = ({ message, full }: AnyFailure & Pick<StoreError, 'full'>): Failure | undefined =>
  full === undefined ? undefined : fullFailure(full, message)
