/**
 * Reads and writes the object metadata space from any server, with retries.
 *
 * Guarantees: (1) reads are linearizable; (2) a transaction takes effect at most once, because retries are deduplicated
 * by session; (3) every request completes by its deadline.
 */
import type { Done, Err, Result } from '../../platform/base/index.ts'
import { EMPTY, err, ok } from '../../platform/base/index.ts'
import type { SessionSlot } from '../../client/index.ts'
import { createSessions } from '../../client/index.ts'
import type { InnerCalls } from '../../api/etcd/index.ts'
import type { GrpcStatus, Metadata } from '../../protocol/http/index.ts'
import { decodeGrpcMessage } from '../../protocol/http/index.ts'
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../protocol/etcd/index.ts'
import type { DescribeResponse } from '../../protocol/wire/index.ts'
import {
  decodeDescribeResponse,
  DESCRIBE_PATH,
  FILES_SPACE,
  FREES_METADATA,
  SPACE_METADATA,
} from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { reading } from './transactions.ts'

/** The delay between retries. An election takes about ten times as long. */
const PAUSE_MS = 100

/** S3 clients receive these codes and messages unchanged. */
export type StoreProblem = {
  readonly code: 'InsufficientStorage' | 'InternalError' | 'InvalidAccessKeyId' | 'ServiceUnavailable' | 'SlowDown'
  readonly message: string
  /** The transaction may have been committed, or may still be. */
  readonly mayHaveEffect?: true
}

/**
 * Exempts a write from the quota: true if it frees capacity or is needed for durability, `later` if it only prepares a
 * later deletion.
 */
export type Frees = boolean | 'later'

export type Patience = {
  readonly untilMs: number
  /** Whether the caller has disconnected. Retries then stop, because they could overwrite the client's newer write. */
  readonly isGone?: () => boolean
  /** Lets the transaction succeed at a full quota even though it contains puts. */
  readonly frees?: Frees
}

export type SpaceStore<Trouble = StoreProblem> = {
  /** Reads all ranges at one revision. */
  readonly read: (
    ranges: readonly RangeRequest[],
    untilMs: number,
    done: Done<readonly RangeResponse[], Trouble>,
  ) => void
  readonly commit: (request: TxnRequest, patience: Patience, done: Done<TxnResponse, Trouble>) => void
  /** Returns the highest revision that this server has seen. Every later write gets a higher one. */
  readonly revision: () => number
}

export type FilesStore = SpaceStore & {
  /** Calls back with the space's generation id, which changes if the space is recreated. */
  readonly life: (untilMs: number, done: Done<bigint, StoreProblem>) => void
}

export type StoreContext = {
  readonly world: World
  readonly calls: InnerCalls
  /** Returns the auth token that identifies this server as a cluster member. */
  readonly token: () => string
}

export function createStore({ world, calls, token }: StoreContext): FilesStore {
  const sessions = createSessions(world)
  /** The space's generation and a log position, from which session ids are derived. */
  let server: DescribeResponse | undefined
  let newest = 0

  const hear = ({ header }: TxnResponse): void => {
    newest = Math.max(newest, header?.revision ?? 0)
  }

  const outer = (untilMs: number, session: Metadata = NO_SESSION): Parameters<InnerCalls['txn']>[0] => ({
    metadata: new Map([[SPACE_METADATA, FILES_SPACE], ['token', token()], ...session]),
    commonName: undefined,
    deadlineMs: untilMs,
    cancelled: false,
  })

  /** Retries `attempt` after transient failures until the deadline, or until the caller disconnects. */
  const persist = <T>(
    patience: Patience,
    done: Done<T, StoreProblem>,
    attempt: (answered: (answer: T) => void, failed: (status: GrpcStatus) => void) => void,
  ): void =>
    attempt(
      (answer) => done({ ok: true, value: answer }),
      (status) => {
        if (!isPassing(status) || world.clock.monotonicMs() + PAUSE_MS >= patience.untilMs)
          return done(problemOf(status))
        return void world.clock.setTimer(PAUSE_MS, () => {
          if (patience.isGone?.() === true) done(problemOf(status))
          else persist(patience, done, attempt)
        })
      },
    )

  const describe = (patience: Patience, done: Done<DescribeResponse, StoreProblem>): void => {
    if (server !== undefined) return done(ok(server))
    return persist<DescribeResponse>(patience, done, (answered, failed) =>
      calls.ask(outer(patience.untilMs), DESCRIBE_PATH, EMPTY, {
        decode: decodeDescribeResponse,
        done(answer) {
          server = answer
          answered(answer)
        },
        fail: failed,
      }),
    )
  }

  const write = (
    request: TxnRequest,
    slot: SessionSlot,
    patience: Patience,
    done: Done<TxnResponse, StoreProblem>,
  ): void => {
    const { session, sequence } = slot
    const metadata = new Map([
      ['skein-session', session.id],
      ['skein-seq', String(sequence)],
      ...(patience.frees ? ([[FREES_METADATA, patience.frees === 'later' ? 'later' : 'now']] as const) : []),
    ])
    let attempts = 0
    let isStale = false
    let mayHaveEffect = false
    const ended: Done<TxnResponse, StoreProblem> = (result) => {
      sessions.settle(slot)
      if (result.ok) hear(result.value)
      // A session rejected on the first attempt has written nothing, so retrying under a new one is safe.
      if (isStale && attempts === 1 && world.clock.monotonicMs() < patience.untilMs)
        store.commit(request, patience, done)
      else done(!result.ok && mayHaveEffect ? err({ ...result.error, mayHaveEffect }) : result)
    }
    persist<TxnResponse>(patience, ended, (answered, failed) => {
      attempts++
      calls.txn(outer(patience.untilMs, metadata), request, answered, (status) => {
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

  const store: FilesStore = {
    life: (untilMs, done) => describe({ untilMs }, (answer) => done(answer.ok ? ok(answer.value.clusterId) : answer)),
    read: (ranges, untilMs, done) =>
      persist<TxnResponse>(
        { untilMs },
        (result) => {
          if (result.ok) hear(result.value)
          done(result.ok ? ok(rangesOf(result.value)) : result)
        },
        (answered, failed) =>
          calls.txn(outer(untilMs), { compare: [], success: ranges.map(reading), failure: [] }, answered, failed),
      ),
    commit: (request, patience, done) =>
      describe(patience, (described) => {
        if (!described.ok) return done(described)
        const slot = sessions.take(described.value)
        return slot === undefined ? done(TOO_MUCH) : write(request, slot, patience, done)
      }),
    revision: () => newest,
  }
  return store
}

const NO_SESSION: Readonly<Metadata> = new Map()
const problem = (code: StoreProblem['code'], message: string): Err<StoreProblem> => err({ code, message })
const TOO_MUCH = problem('SlowDown', 'Too many objects are written at once: try again.')

export function rangesOf({ responses }: TxnResponse): readonly RangeResponse[] {
  return responses.flatMap((response) => (response.type === 'range' ? [response.range] : []))
}

const codeOf = (status: GrpcStatus): string | undefined => status.metadata?.get('skein-code')

/** Transient errors: they clear after an election, or once the servers learn of the space. */
const PASSING: ReadonlySet<string | undefined> = new Set([
  'no-leader',
  'not-leader',
  'timed-out',
  'outcome-unknown',
  'space-elsewhere',
  'connection-lost',
  'unreachable',
])

const UNCERTAIN: ReadonlySet<string | undefined> = new Set(['timed-out', 'outcome-unknown', 'connection-lost'])

const isPassing = (status: GrpcStatus): boolean => PASSING.has(codeOf(status))

function reasonOf({ metadata, message }: GrpcStatus): string {
  const detail = metadata?.get('skein-detail')
  return detail === undefined ? message.replace(/^skein: /, '') : decodeGrpcMessage(detail)
}

function problemOf(status: GrpcStatus): Result<never, StoreProblem> {
  const code = codeOf(status)
  if (code === 'space-unknown') return problem('InvalidAccessKeyId', 'This cluster has no access keys yet.')
  if (code === 'too-many-requests') return TOO_MUCH
  if (code === 'quota-exceeded' || code === 'disk-full')
    return problem('InsufficientStorage', 'The cluster has no room for this: delete objects, or raise its quota.')
  if (code === 'stopping') return problem('ServiceUnavailable', 'The server is shutting down: try again.')
  if (isPassing(status))
    return problem(
      'ServiceUnavailable',
      `Object metadata (${FILES_SPACE}) is unavailable: ${reasonOf(status)}. Try again.`,
    )
  return problem('InternalError', status.message)
}
