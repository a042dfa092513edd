/** `server.ready()`: waits for a quorum, which other calls do not, so that they fail fast in an outage. */
import { createSignals, createWaitScope, isTransient, type Client, type WaitOptions } from '../../client/index.ts'
import { failure, refuse, SkeinError, unknownOption } from '../../platform/base/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import type { ServerHandle } from './embedded.ts'

const POLL_MS = 50
const HINT =
  'Start a majority of the servers in `cluster`, with the same `clusterKey`. The event `peer-refused` reports a mismatch.'
const ADDRESS_HINT =
  'The server knows a leader: check that this process reaches the addresses in `advertise` and `cluster`.'

export async function awaitQuorum(
  server: ServerHandle,
  client: Client,
  isStopped: () => boolean,
  options: WaitOptions = {},
): Promise<void> {
  const unknown = unknownOption('server.ready', options, ['timeoutMs', 'signal'])
  if (unknown !== undefined) refuse('invalid-request', unknown)
  // Its timers only resolve promises, so it cannot fail. Fake timers do not affect them.
  const world = openNodeWorld({ onFail: () => undefined })
  const { clock, random } = world
  const scope = createWaitScope({ clock, random, signals: createSignals() }, 'waiting for a quorum', options)
  try {
    while (!isStopped()) {
      scope.signal.throwIfAborted()
      if (server.status().leader !== undefined && (await confirmQuorum(client, scope.signal))) return
      scope.beforeWaiting()
      await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
    }
  } catch (error) {
    const cause = scope.explain(error)
    if (cause instanceof SkeinError && cause.code === 'timed-out')
      throw new SkeinError({
        ...failure(cause.code, cause.message),
        retryable: true,
        hint: server.status().leader === undefined ? HINT : ADDRESS_HINT,
      })
    if (!isStopped()) throw cause
  } finally {
    scope.end()
    world.stop()
  }
  refuse('stopping', 'the server has stopped')
}

async function confirmQuorum(client: Client, signal: AbortSignal): Promise<boolean> {
  try {
    await client.memberList({ linearizable: true, signal })
    return true
  } catch (error) {
    // The server's client has no credentials. With authentication, it must suffice that a quorum elected the leader.
    if (error instanceof SkeinError && ['authentication-failed', 'permission-denied'].includes(error.code)) return true
    if (isTransient(error)) return false
    throw error
  }
}
