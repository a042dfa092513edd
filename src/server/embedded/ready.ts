/** `server.ready` and `server.setUp` wait for a quorum, which other calls do not, so that they fail fast in an outage. */
import { isTransient, type Client, type WaitOptions } from '../../client/index.ts'
import { OWNER_LEASE_EXPIRED } from '../../cluster/member/index.ts'
import {
  jitteredBackoffMs,
  refuse,
  SkeinError,
  throttleWarnings,
  unknownOption,
  type Failure,
} from '../../platform/base/index.ts'
import type { SharedCondition } from '../index.ts'
import type { Runtime } from './runtime.ts'
import type { Readiness, ReadyOptions } from './types.ts'
import { listOf, sleep, waitFor, type Obstacle, type Wait } from './waiting.ts'

export type ReadyHost = {
  readonly runtime: Runtime
  readonly client: Client
  readonly awaitsRestore: boolean
  /** Undefined while the server replaces its former self, or is stopping. */
  condition(): Promise<SharedCondition | undefined>
  /** Why the server has stopped, if it has. */
  stopError(): SkeinError | undefined
  /** The last rejection between this server and a peer. */
  lastRefusal(): Failure | undefined
  /** Gets undefined once there is none. */
  readonly onObstacle?: (obstacle: Obstacle | undefined) => void
}

const NO_LEADER: Obstacle = {
  why: 'this server knows no leader',
  hint: 'Every start awaits an election. If this lasts, start a majority of the servers in `cluster`.',
}
const REFUSED_HINT = 'Give all servers the same `cluster`, `clusterKey` and TLS options.'
const UNREACHED: Obstacle = {
  why: 'the client gets no answer from a quorum',
  hint: 'The server knows a leader: check that this process reaches the addresses in `advertise` and `cluster`.',
}
const NO_RESTORE: Obstacle = {
  why: 'no restore has begun',
  hint: 'Run `skein restore BACKUP --whole-cluster`, or leave out `awaitRestore`.',
}
const UNFINISHED_RESTORE: Obstacle = {
  why: 'the restore has not finished',
  hint: '`skein doctor` says what is missing. To continue without it, run `skein restore --whole-cluster --abandon`.',
}
export const REPLACING: Obstacle = {
  why: 'this server is replacing its former self',
  hint: 'That needs a quorum of servers that have kept their disks.',
}

const SET_UP_BACKOFF = { firstMs: 50, longestMs: 1_000 } as const
/** More failures of a set-up than an election explains. */
const QUIET_FAILURES = 5
/** The time for one request to the archive's target. */
const RENEWAL = { polls: 10, everyMs: 50 } as const

export async function awaitReady(host: ReadyHost, options: ReadyOptions = {}): Promise<void> {
  const unknown = unknownOption('server.ready', options, ['timeoutMs', 'signal', 'featureLevel'])
  if (unknown !== undefined) refuse('invalid-request', unknown)
  return whenReady(host, options)
}

export async function runSetUp(host: ReadyHost, steps: () => unknown, options: WaitOptions = {}): Promise<void> {
  const unknown = unknownOption('server.setUp', options, ['timeoutMs', 'signal'])
  if (unknown !== undefined) refuse('invalid-request', unknown)
  if (typeof steps !== 'function') refuse('invalid-request', 'server.setUp takes a function, which it may call again')
  const warn = throttleWarnings(host.runtime.warn)
  let failures = 0
  return whenReady(host, { ...options, featureLevel: true }, async (wait) => {
    try {
      await steps()
      return true
    } catch (thrown) {
      // After a hot reload, the error may be of another copy of the package.
      const error = thrown instanceof Error && thrown.name === 'SkeinError' && new SkeinError(thrown as SkeinError)
      if (!error || !isTransient(error)) throw thrown
      const why = `the set-up failed: ${error.message}`
      if (failures >= QUIET_FAILURES) warn(error.code, `${why}. It is retried`)
      await wait.pause(
        { why, hint: error.hint },
        jitteredBackoffMs(SET_UP_BACKOFF, failures++, wait.world.random.fraction()),
      )
      return false
    }
  })
}

/** Waits until the cluster is ready, and `attempt` has then returned true. */
async function whenReady(
  host: ReadyHost,
  options: ReadyOptions,
  attempt?: (wait: Wait) => Promise<boolean>,
): Promise<void> {
  const { featureLevel = false, ...limits } = options
  const obstacleNow = async (signal: AbortSignal): Promise<Obstacle | undefined> => {
    const condition = await host.condition()
    if (condition === undefined) return REPLACING
    const local = obstacleIn(condition, host) ?? (featureLevel ? levelObstacle(condition) : undefined)
    return local ?? ((await confirmQuorum(host.client, signal)) ? undefined : UNREACHED)
  }
  const waiting = waitFor(host.runtime, 'waiting for the cluster', limits, async (wait) => {
    while (host.stopError() === undefined) {
      const obstacle = await obstacleNow(wait.signal)
      host.onObstacle?.(obstacle)
      if (obstacle !== undefined) await wait.pause(obstacle)
      else if (attempt === undefined || (await attempt(wait))) return
    }
  })
  // A stop closes the client, whose error would hide the cause.
  await waiting.catch((error: unknown) => Promise.reject(host.stopError() ?? (error as Error)))
  const stopError = host.stopError()
  if (stopError !== undefined) throw stopError
}

function obstacleIn(condition: SharedCondition, host: ReadyHost): Obstacle | undefined {
  const { status, clusterProblem } = condition
  if (status.leader === undefined) {
    const refusal = host.lastRefusal()
    if (refusal !== undefined) return { why: `${NO_LEADER.why}, and ${refusal.message}`, hint: REFUSED_HINT }
    return clusterProblem === undefined ? NO_LEADER : { ...NO_LEADER, why: `${NO_LEADER.why}, and ${clusterProblem}` }
  }
  if (clusterProblem !== undefined) return { why: clusterProblem, hint: 'Check the options `cluster` and `join`.' }
  return host.awaitsRestore ? restoreObstacle(condition) : undefined
}

export function restoreObstacle({ restore, status }: SharedCondition): Obstacle | undefined {
  if (restore === 'finished') return undefined
  if (restore === 'none' && status.revision > 1)
    refuse(
      'already-exists',
      'cannot wait for a restore: the cluster has been written to, so it would refuse one',
      'Leave out `awaitRestore` to use this cluster. To restore, start every instance with it, on an empty directory.',
    )
  return restore === 'none' ? NO_RESTORE : UNFINISHED_RESTORE
}

function levelObstacle({ levelAwaits }: SharedCondition): Obstacle | undefined {
  if (levelAwaits === undefined) return undefined
  if (levelAwaits.length === 0) return { why: 'the feature level is about to rise', hint: 'Wait longer.' }
  return {
    why: `the new cluster's feature level waits for the first start of ${listOf(levelAwaits)}`,
    hint: 'Start every server in `cluster`. Instances that start one after another must not wait for `featureLevel` before the next may start.',
  }
}

async function confirmQuorum(client: Client, signal: AbortSignal): Promise<boolean> {
  try {
    await client.memberList({ linearizable: true, signal })
    return true
  } catch (error) {
    // The client may have no user, or one that is yet to be created. Then it must suffice that a quorum elected the leader.
    if (error instanceof SkeinError && ['authentication-failed', 'permission-denied'].includes(error.code)) return true
    if (isTransient(error)) return false
    throw error
  }
}

/** A platform may freeze an idle instance until its probe comes. That must not fail for a lease that is being renewed. */
export async function conditionForProbe(
  host: Pick<ReadyHost, 'runtime' | 'condition'>,
): Promise<SharedCondition | undefined> {
  for (let polls = 0; ; polls++) {
    const condition = await host.condition()
    if (condition?.unready !== OWNER_LEASE_EXPIRED || polls === RENEWAL.polls) return condition
    await sleep(host.runtime, RENEWAL.everyMs)
  }
}

export function readinessOf(condition: SharedCondition, awaitsRestore: boolean): Readiness {
  const isUnrestored = awaitsRestore && condition.restore !== 'finished'
  const reason = condition.unready ?? (isUnrestored ? 'waiting for a restore' : undefined)
  return reason === undefined ? { isReady: true } : { isReady: false, reason }
}
