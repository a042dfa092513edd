/** `server.leave()`: removes this member through its peers, which drain it first. A failure undoes the drain. */
import { isTransient, type Client, type WaitOptions } from '../../client/index.ts'
import type { ServerCondition } from '../../cluster/member/index.ts'
import { removeMember } from '../../ops/members/index.ts'
import { messageOf, refuse, SkeinError } from '../../platform/base/index.ts'
import type { TlsOptions } from '../../platform/world/index.ts'
import type { Runtime } from './runtime.ts'
import { asRoot, listOf, waitFor, type Wait } from './waiting.ts'

const STAYS = 'This server stays a member, and keeps running.'
/** How long a removed server may take to learn of its removal, and to record it. */
const NOTICE_MS = 5_000
/** A server that has just started may not have reached its peers yet. */
const CONNECT_MS = 2_000

export type LeaveHost = {
  readonly runtime: Runtime
  readonly tls: TlsOptions | undefined
  /** Undefined once the server is stopping, which it does by itself after its removal. */
  condition(): Promise<ServerCondition | undefined>
  isRemoved(): boolean
}

export async function leaveCluster(host: LeaveHost, options: WaitOptions): Promise<void> {
  const first = (await host.condition()) ?? refuse('stopping', 'cannot leave: the server is not running')
  const { memberId: id, name } = first.status
  if (first.peers.length === 0)
    refuse('not-enough-started', `${name} cannot leave: it is the last voter of its cluster`, STAYS)
  let latest = first
  const withRoot = async <T>({ world }: Wait, body: (client: Client) => Promise<T>): Promise<T> => {
    latest = (await host.condition()) ?? latest
    return asRoot(world, { ...latest, tls: host.tls }, body)
  }
  let mustUndrain = false
  try {
    await waitFor(host.runtime, 'leaving the cluster', options, async (wait) => {
      const { drained } = await withRoot(wait, async (client) =>
        client.spaces.drain(undefined, { signal: wait.signal }),
      )
      await refuseWithoutQuorum(host, wait, name)
      mustUndrain = !drained.some(({ memberId }) => memberId === id)
      const onRetry = ({ message }: SkeinError): void => wait.blockedBy({ why: message, hint: STAYS })
      // Each round has a new token.
      while (!(await withRoot(wait, async (client) => tryRemove(wait, client, id, onRetry)))) continue
    })
  } catch (error) {
    const hasLeft = await waitFor(host.runtime, 'undoing the drain', {}, async (wait) =>
      withRoot(wait, async (client) => settle(client, id, mustUndrain)),
    ).catch((cause: unknown) => {
      if (host.isRemoved()) return true
      throw mustUndrain ? stillDrained(error, cause, name) : error
    })
    if (!hasLeft) throw error
  }
  await waitFor(host.runtime, 'the notice of the removal', { timeoutMs: NOTICE_MS }, async (wait) => {
    while (!host.isRemoved()) await wait.pause({ why: '', hint: '' })
  }).catch((error: unknown) => {
    // The member is removed, whether or not it has received that entry.
    if (!(error instanceof SkeinError)) throw error
  })
}

/** A drained server gets no replicas, so the caller must learn that the drain was not undone. */
function stillDrained(error: unknown, cause: unknown, name: string): unknown {
  if (!(error instanceof SkeinError)) return error
  const { code, message, retryable, details } = error
  const hint = `Call leave again, or let it stay: skein member undrain ${name}`
  const both = `${message}; ${name} may still be drained: ${messageOf(cause)}`
  return new SkeinError({ code, message: both, hint, retryable, details }, { cause: error })
}

/** Such a replica cannot move, so the drain would only move the others. */
async function refuseWithoutQuorum(host: LeaveHost, wait: Wait, name: string): Promise<void> {
  const { clock } = wait.world
  const endMs = clock.monotonicMs() + CONNECT_MS
  for (;;) {
    const { immovable = [] } = (await host.condition()) ?? {}
    if (immovable.length === 0) return
    const why = `${name} cannot leave: there is no quorum in ${listOf(immovable)}`
    const hint = `${STAYS} Start the servers that are down.`
    if (clock.monotonicMs() >= endMs) refuse('unhealthy-cluster', why, hint)
    await wait.pause({ why, hint })
  }
}

/** Resolves with false if the replicas are still moving. */
async function tryRemove(
  wait: Wait,
  client: Client,
  id: bigint,
  onRetry: (error: SkeinError) => void,
): Promise<boolean> {
  try {
    await removeMember(wait.world, client, id, onRetry)
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    // The leader may be another server that leaves.
    const isRetried =
      error.code === 'config-change-refused' || (isTransient(error) && error.code !== 'unhealthy-cluster')
    if (!isRetried) throw error
    await wait.pause({ why: error.message, hint: STAYS })
    return false
  }
}

/** After a failure, resolves with whether the member is removed after all. */
async function settle(client: Client, id: bigint, mustUndrain: boolean): Promise<boolean> {
  const { members } = await client.memberList({ linearizable: true })
  if (members.every((member) => member.id !== id)) return true
  const { drained } = await client.spaces.drain()
  if (mustUndrain && drained.some(({ memberId }) => memberId === id)) await client.spaces.drain(id, { undo: true })
  return false
}
