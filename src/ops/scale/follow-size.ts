/** The loop that keeps a hook at the cluster's number of servers. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { ScalingStatus, SlotNames } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { tryHookLock } from './hook-lock.ts'

export type Resize = SlotNames & {
  /** The first this many slots shall run. */
  readonly servers: number
  /** True if the number may be stale, so that no server may be stopped. */
  readonly isGrowOnly: boolean
}

/**
 * One round of a hook. It gets ready, for example by taking a lock, then calls `read` and acts on the result, which is
 * undefined without a policy. It rejects if it could not act.
 */
export type Hook = (read: () => Promise<Resize | undefined>) => Promise<void>

export type FollowOptions = {
  readonly world: Pick<World, 'clock'>
  readonly client: Client
  /** A client for each endpoint. Any one server may know a higher number than the others. */
  readonly eachServer: readonly Client[]
  readonly hook: Hook
  readonly signal: AbortSignal
  /** Called when a round fails. The loop continues. */
  readonly onError: (error: unknown) => void
  readonly pollMs?: number
  /** The hook also runs this often without a change, to restart servers and to undo a stale round. */
  readonly repeatMs?: number
}

const POLL_MS = 2_000
const REPEAT_MS = 60_000
const TIMEOUT_MS = 3_000
/** A failed round is repeated after this many polls. */
const RETRY_POLLS = 5

const resizeOf = ({ policy, wanted }: ScalingStatus, isGrowOnly: boolean): Resize | undefined =>
  policy && { prefix: policy.prefix, first: policy.first, servers: wanted, isGrowOnly }

/** Runs the hook at each change of the number and once a minute, until `signal` aborts. */
export async function followSize(options: FollowOptions): Promise<void> {
  const { world, hook, signal, onError, pollMs = POLL_MS, repeatMs = REPEAT_MS } = options
  let lastResize = ''
  let dueMs = 0
  const read = async (): Promise<Resize | undefined> => {
    const resize = await readSize(options)
    lastResize = JSON.stringify(resize)
    return signal.aborted ? undefined : resize
  }
  while (!signal.aborted) {
    try {
      const current = await readSize(options)
      if (current !== undefined && (JSON.stringify(current) !== lastResize || world.clock.monotonicMs() >= dueMs)) {
        lastResize = JSON.stringify(current)
        dueMs = world.clock.monotonicMs() + Math.min(repeatMs, RETRY_POLLS * pollMs)
        await hook(read)
        dueMs = world.clock.monotonicMs() + repeatMs
      }
    } catch (error) {
      if (!signal.aborted) onError(error)
    }
    await pause(world, pollMs, signal)
  }
}

/** A stale round may have stopped most voters. Only a hook that acts without a leader can start them again. */
async function readSize({ client, eachServer, signal }: FollowOptions): Promise<Resize | undefined> {
  const limits = { timeoutMs: TIMEOUT_MS, signal }
  try {
    return resizeOf(await client.scaling.status(limits), false)
  } catch (error) {
    const results = await Promise.allSettled(
      eachServer.map(async (server) => server.scaling.status({ ...limits, serializable: true })),
    )
    const resizes = results.flatMap((result) =>
      result.status === 'fulfilled' ? (resizeOf(result.value, true) ?? []) : [],
    )
    if (resizes.length === 0) throw error
    return resizes.reduce((highest, resize) => (resize.servers > highest.servers ? resize : highest))
  }
}

/**
 * Makes a hook that runs one at a time in the whole cluster. `lost` aborts if the lock expires. If the cluster cannot
 * grant a lock, as without a leader or with a full disk, `act` runs without one and may only add servers.
 */
export function underLock(
  client: Client,
  action: (resize: Resize, lockLost: AbortSignal | undefined) => Promise<void>,
  ttlSeconds: number = 15,
): Hook {
  return async (read) => {
    const held = await tryHookLock(client, { timeoutMs: TIMEOUT_MS, ttlSeconds }).catch((error: unknown) => {
      if (error instanceof SkeinError && error.code !== 'permission-denied') return 'unavailable' as const
      throw error
    })
    if (held === undefined)
      throw new SkeinError(failure('timed-out', 'cannot resize the cluster: another hook holds the lock skein/scale'))
    const lock = held === 'unavailable' ? undefined : held
    try {
      const resize = await read()
      if (resize !== undefined) await action({ ...resize, isGrowOnly: resize.isGrowOnly || !lock }, lock?.signal)
    } finally {
      await lock?.release()
    }
  }
}

async function pause({ clock }: Pick<World, 'clock'>, ms: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return
  await new Promise<void>((resolve) => {
    const wake = (): void => {
      timer.cancel()
      signal.removeEventListener('abort', wake)
      resolve()
    }
    const timer = clock.setTimer(ms, wake)
    signal.addEventListener('abort', wake)
  })
}
