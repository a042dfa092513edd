/**
 * Checks that servers persist their peers' new addresses. After healing, each must list the current addresses. Then all
 * restart with their original, stale peer lists and must find each other from their disks alone.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'

/** Time limit for address changes to propagate and for servers to reconnect. */
const WAIT_LIMIT_MS = 15_000
const POLL_INTERVAL_MS = 100
const CALL_MS = 2_000

export async function checkAddressPersistence(stage: Stage, servers: readonly SimServer[]): Promise<readonly string[]> {
  const { simulation } = stage
  const known = await awaitAddresses(stage, servers, 'all faults were healed')
  if (known.length > 0) return known
  const undos = servers.map((server) =>
    server.configure?.(({ cluster }) => {
      const addressOf = (name: string): string => (name === server.name ? server.address : `${name}:2379`)
      // A server that joined has no list of founders.
      return cluster === undefined ? {} : { cluster: cluster.map(({ name }) => ({ name, address: addressOf(name) })) }
    }),
  )
  for (const server of servers) server.crash({ keepWrites: true, silent: false })
  await simulation.sleep(POLL_INTERVAL_MS)
  for (const server of servers) server.start()
  const found = await awaitAddresses(stage, servers, 'all restarted with their initial member lists')
  for (const undo of undos) undo?.()
  return found
}

/** Waits until every server responds and lists all current addresses. Returns the problems on timeout. */
async function awaitAddresses(
  { simulation }: Stage,
  servers: readonly SimServer[],
  since: string,
): Promise<readonly string[]> {
  const endMs = simulation.nowMs + WAIT_LIMIT_MS
  for (;;) {
    const wrong = (await Promise.all(servers.map(async (server) => misplaced(simulation, server, servers)))).flat()
    if (wrong.length === 0) return []
    if (simulation.nowMs >= endMs) return wrong.map((what) => `addresses: ${WAIT_LIMIT_MS} ms after ${since}, ${what}`)
    await simulation.sleep(POLL_INTERVAL_MS)
  }
}

async function misplaced(
  simulation: Stage['simulation'],
  queried: SimServer,
  servers: readonly SimServer[],
): Promise<readonly string[]> {
  const { world } = simulation.process('settle')
  const client = connectClient(world, { endpoints: [queried.address], timeoutMs: CALL_MS })
  try {
    // A linearizable read proves that a quorum has reconnected.
    await client.get('anything')
    const { members } = await client.memberList()
    return servers.flatMap(({ name, address }) => {
      const member = members.find((one) => one.name === name)
      const urls = [member?.peerUrls.join(), member?.clientUrls.join()]
      return urls.every((url) => url === `http://${address}`)
        ? []
        : [`${queried.name} looks for ${name} at ${urls.join(' and ')}, and it is at ${address}`]
    })
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return [`${queried.name} does not answer: ${error.code}: ${error.message}`]
  } finally {
    client.close()
  }
}
