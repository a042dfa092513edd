/** What the waits of an embedded server share: a clock, a deadline, and calls as root. */
import { connectClient, createSignals, createWaitScope, type Client, type WaitOptions } from '../../client/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Address, TlsOptions, World } from '../../platform/world/index.ts'
import type { Runtime } from './runtime.ts'

const POLL_MS = 50

/** What a wait lacks, for the error of a timeout. */
export type Obstacle = { readonly why: string; readonly hint: string }

export type Wait = {
  readonly world: World
  readonly signal: AbortSignal
  /** Records the obstacle, and throws if the wait is over. */
  blockedBy(obstacle: Obstacle): void
  /** The same, and then pauses. */
  pause(obstacle: Obstacle, pauseMs?: number): Promise<void>
}

/** Runs `body` with a World of its own, whose timers end with it and are not affected by fake timers. */
export async function waitFor<T>(
  runtime: Runtime,
  what: string,
  options: WaitOptions,
  body: (wait: Wait) => Promise<T>,
): Promise<T> {
  // Its callbacks only resolve promises, so it cannot fail.
  const world = runtime.openWorld()
  const { clock, random } = world
  const scope = createWaitScope({ clock, random, signals: createSignals() }, what, options)
  let last: Obstacle | undefined
  const blockedBy = (obstacle: Obstacle): void => {
    last = obstacle
    scope.signal.throwIfAborted()
    scope.beforeWaiting()
  }
  const pause: Wait['pause'] = async (obstacle, pauseMs = POLL_MS) => {
    blockedBy(obstacle)
    await new Promise<void>((resolve) => void clock.setTimer(pauseMs, resolve))
    scope.signal.throwIfAborted()
  }
  try {
    scope.signal.throwIfAborted()
    return await body({ world, signal: scope.signal, blockedBy, pause })
  } catch (error) {
    const cause = scope.explain(error)
    if (last === undefined || !(cause instanceof SkeinError) || cause.code !== 'timed-out') throw cause
    throw new SkeinError({ ...failure('timed-out', `${cause.message}: ${last.why}`), retryable: true, hint: last.hint })
  } finally {
    scope.end()
    world.stop()
  }
}

/** The cluster key grants root, so a server manages its own membership whatever user its application has. */
export type RootAccess = {
  readonly peers: readonly Address[]
  readonly rootToken: string
  readonly tls: TlsOptions | undefined
}

/** The token expires after some minutes, so `body` must not take longer. */
export async function asRoot<T>(world: World, access: RootAccess, body: (client: Client) => Promise<T>): Promise<T> {
  const { peers, rootToken, tls } = access
  const client = connectClient(world, { endpoints: peers, metadata: { token: rootToken }, ...(tls && { tls }) })
  try {
    return await body(client)
  } finally {
    client.close()
  }
}

export const listOf = (names: readonly string[], most = 5): string =>
  `${names.slice(0, most).join(', ')}${names.length > most ? ` and ${names.length - most} more` : ''}`

/** Resolves with undefined once the time has passed or `signal` aborts, unless `promise` settles first. */
export async function within<T>(
  runtime: Runtime,
  limitMs: number,
  promise: Promise<T> | undefined,
  signal?: AbortSignal,
): Promise<T | undefined> {
  if (signal?.aborted === true) return undefined
  const world = runtime.openWorld()
  let expire = (): void => {}
  const expired = new Promise<undefined>((resolve) => (expire = () => resolve(undefined)))
  const timer = world.clock.setTimer(Math.max(0, limitMs), expire)
  signal?.addEventListener('abort', expire)
  try {
    return await Promise.race([promise, expired])
  } finally {
    signal?.removeEventListener('abort', expire)
    timer.cancel()
    world.stop()
  }
}

export async function sleep(runtime: Runtime, pauseMs: number, signal?: AbortSignal): Promise<void> {
  await within(runtime, pauseMs, new Promise<never>(() => {}), signal)
}
