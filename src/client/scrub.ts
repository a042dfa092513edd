/** Starts a scrub on every server, and waits for it: `skein bucket scrub`. */
import { toHex } from '../platform/base/index.ts'
import type { World } from '../platform/world/index.ts'
import { OBJECT_PATHS, SCRUB_REQUEST, SCRUB_RESPONSE, type ServerScrub } from '../protocol/wire/index.ts'
import { createCalls, type ClientOptions } from './rpc/index.ts'

const POLL_MS = 1_000
/** How long servers that cannot scrub are awaited once all others are done. It covers a restart. */
const STALLED_MS = 30_000

/** Resolves with each server's result. One that is not complete has the reason in `error`. */
export async function scrubCluster(
  world: World,
  options: ClientOptions,
  onProgress: (servers: readonly ServerScrub[]) => void = () => undefined,
): Promise<readonly ServerScrub[]> {
  const { clock, random } = world
  const { call, invoker, direct } = createCalls(world, options)
  const message = SCRUB_REQUEST.encode({ id: toHex(random.bytes(8)) })
  const completed = new Map<bigint, ServerScrub>()
  let workedMs = clock.monotonicMs()
  try {
    for (;;) {
      const response = await call(
        { path: OBJECT_PATHS.scrub, message, writes: false, decode: SCRUB_RESPONSE.decode },
        {},
      )
      for (const server of response.servers) if (server.isComplete) completed.set(server.memberId, server)
      const servers = response.servers.map((server) => completed.get(server.memberId) ?? server)
      const pending = servers.filter(({ isComplete }) => !isComplete)
      if (pending.some(({ error }) => error === '')) workedMs = clock.monotonicMs()
      if (pending.length === 0 || clock.monotonicMs() - workedMs >= STALLED_MS) return servers
      onProgress(servers)
      await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
    }
  } finally {
    invoker.close()
    direct?.close()
  }
}
