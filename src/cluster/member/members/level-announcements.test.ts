/** A data server that was downgraded after it published its level, while the cluster's level rises. */
import assert from 'node:assert/strict'
import type { MemberId } from '../../../platform/base/index.ts'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, protocolOf } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { decodePeerFrame } from '../../../protocol/wire/index.ts'
import { type CreateLinks, createLinks, type Links } from '../../../replication/transport/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const OLD = protocolOf(FLOOR_LEVEL)

/** Restarts a server with links to the given peers only, so that it gets no metadata. Returns those links. */
async function isolate(it: ClusterTest, server: SimServer, peers: readonly SimServer[], highest?: number) {
  const isKept = (id: MemberId): boolean => peers.some(({ member }) => member?.id === id)
  let current: Links | undefined
  const limited: CreateLinks = (world, options, handlers) => {
    const { links, accept } = createLinks(
      world,
      { ...options, highestProtocol: highest ?? options.highestProtocol },
      {
        ...handlers,
        onUnknownPeer: (id) => isKept(id) && handlers.onUnknownPeer(id),
        onRefused: () => undefined,
        onFrame(from, lane, bytes) {
          const frame = decodePeerFrame(bytes)
          if (frame.ok && frame.value.type !== 'metadataRequest') handlers.onFrame(from, lane, bytes)
        },
      },
    )
    current = links
    return {
      accept,
      links: {
        ...links,
        setPeers: (all, removed) =>
          links.setPeers(
            all.filter(({ id }) => isKept(id)),
            removed,
          ),
      },
    }
  }
  server.configure?.(() => ({ createLinks: limited }))
  await restart(it, server)
  return { isLinkedTo: ({ member }: SimServer) => member?.id !== undefined && current?.isUp(member.id, 'control') }
}

async function restart(it: ClusterTest, server: SimServer): Promise<void> {
  server.crash({ keepWrites: true, silent: false })
  server.start()
  await it.until(`${server.name} serves`, () => server.running !== undefined)
}

clusterTest(
  'a partner with old metadata closes its link to an older server before it can relay a newer entry',
  { servers: 1, server: { beginsAsOlder: true, voterCount: 1 }, problems: /version-mismatch: Old/ },
  async (it) => {
    const home = await it.leader()
    const data = ['Fed', 'Stale', 'Old'].map((name) => it.cluster.join(name))
    const [fed, stale, old] = data as [SimServer, SimServer, SimServer]
    await it.until('all have joined', () => data.every(({ running }) => running?.status().role === 'data'))
    await it.simulation.sleep(3_000)
    const atStale = await isolate(it, stale, [fed, old])
    await isolate(it, old, [stale], OLD)
    await it.until('the chain is linked', () => [fed, old].every(atStale.isLinkedTo))

    // The leader goes by the records, which say that all three support the newest level.
    const client = connectClient(it.simulation.process('operator').world, { endpoints: [home.address] })
    await client.maintenance.finishUpgrade()
    client.close()
    await it.until('the fed server has the level', () => fed.running?.status().level === MAX_SUPPORTED_LEVEL)
    await it.simulation.sleep(100)
    assert.equal(stale.running?.status().level, FLOOR_LEVEL)
    assert.deepEqual([fed, old].map(atStale.isLinkedTo), [true, false])

    fed.crash()
    await restart(it, stale)
    await it.simulation.sleep(5_000)
    assert.equal(atStale.isLinkedTo(old), false, 'the level is stored')
    for (const server of data) it.lose(server)
  },
)
