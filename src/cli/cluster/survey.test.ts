/**
 * Tests which endpoints are asked, and what is found out about members whose own addresses cannot be reached from here.
 */
import assert from 'node:assert/strict'
import { describeLargeCluster, examineUnexamined } from '../../ops/health/index.ts'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Member, StatusResponse } from '../../protocol/etcd/index.ts'
import { reachableAddresses, surveyCluster } from './survey.ts'
import type { CommandSession } from '../client-session.ts'
import { isWritable } from '../../ops/health/cluster-state.ts'

const CLUSTER = 7n
/** The members' advertised addresses, which are unreachable from the test. */
const MEMBERS = [1, 2, 3].map((i) => ({
  id: BigInt(i),
  name: `S${i}`,
  isLearner: false,
  peerUrls: [`http://10.9.9.${i}:7701`],
  clientUrls: [`http://10.9.9.${i}:7701`],
})) satisfies readonly Member[]

function statusOf(id: bigint, leader: bigint, clusterId = CLUSTER): StatusResponse {
  return {
    header: { clusterId, memberId: id, revision: 10, raftTerm: 3 },
    version: '3.4.0',
    dbSize: 1,
    leader,
    raftIndex: 100,
    raftTerm: 3,
    raftAppliedIndex: 100,
    errors: [],
    dbSizeInUse: 1,
    isLearner: false,
  }
}

/** Returns a session whose client gets only these answers. */
function sessionWith(
  answers: ReadonlyMap<string, StatusResponse>,
  addresses: readonly string[],
): Omit<CommandSession, 'world'> {
  const silence = (address: string): never => {
    throw new SkeinError(failure('unreachable', `${address}: nothing listens there`))
  }
  const connect = ({ endpoints }: { readonly endpoints: readonly string[] }): Client =>
    ({
      memberList: async () => (endpoints.some((one) => answers.has(one)) ? { members: MEMBERS } : silence('?')),
      status: async (address: string) => answers.get(address) ?? silence(address),
    }) as unknown as Client
  return { connect, options: {}, endpoints: { addresses, from: 'option', directory: undefined } }
}

/** Serves metrics that name the peers to which a server is connected. */
async function withMetrics(peers: readonly bigint[], use: (address: string) => Promise<void>): Promise<void> {
  const lines = MEMBERS.map(
    ({ id }) => `etcd_network_active_peers{Local="1",Remote="${id}"} ${peers.includes(id) ? 1 : 0}`,
  )
  const server: Server = createServer((_, response) =>
    response.end(`# TYPE etcd_network_active_peers gauge\n${lines.join('\n')}\n`),
  )
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  try {
    await use(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  } finally {
    await new Promise((closed) => server.close(closed))
  }
}

test('through a tunnel to one server, infers the cluster’s state from its status and peer connections', async () => {
  await withMetrics([2n, 3n], async (tunnel) => {
    const session = sessionWith(new Map([[tunnel, statusOf(1n, 2n)]]), [tunnel])
    const { cluster, foreignEndpoints } = await surveyCluster(session)
    const told = cluster.probes.map(({ name, address, seenBy }) => [name, address, seenBy])
    assert.deepEqual(told, [
      ['S1', tunnel, undefined],
      ['S2', '10.9.9.2:7701', 'S1'],
      ['S3', '10.9.9.3:7701', 'S1'],
    ])
    assert.deepEqual([cluster.leader, isWritable(cluster), foreignEndpoints], [1, true, []])
    const client = session.connect({ endpoints: [tunnel] })
    assert.deepEqual(await reachableAddresses(client, [tunnel]), [tunnel, '10.9.9.2:7701', '10.9.9.3:7701'])
  })
})

test('a member that no peer reaches is down, also through a tunnel', async () => {
  await withMetrics([2n], async (tunnel) => {
    const { cluster } = await surveyCluster(sessionWith(new Map([[tunnel, statusOf(1n, 1n)]]), [tunnel]))
    assert.deepEqual([cluster.isParticipating, cluster.leader], [[true, true, false], 0])
  })
})

test('another server at a member’s advertised address is not mistaken for that member', async () => {
  await withMetrics([], async (tunnel) => {
    const answers = new Map([
      [tunnel, statusOf(1n, 0n)],
      ['10.9.9.2:7701', statusOf(2n, 2n, 8n)],
    ])
    const { cluster, foreignEndpoints } = await surveyCluster(sessionWith(answers, [tunnel, '127.0.0.1:1']))
    assert.deepEqual(
      cluster.probes.map(({ problem }) => problem),
      [undefined, 'another server answers there', 'nothing listens there'],
    )
    assert.deepEqual(
      foreignEndpoints.map(({ address, problem }) => [address, problem]),
      [['127.0.0.1:1', 'nothing listens there']],
    )
  })
})

test('a server that rejects the client is reported with its reason, not as a timeout', async () => {
  const reason = '127.0.0.1:7701: skein: refused: the client shows no certificate'
  const refuse = async (): Promise<never> => {
    throw new SkeinError(failure('certificate-refused', reason))
  }
  const connect = (): Client => ({ memberList: refuse, status: refuse }) as unknown as Client
  const endpoints = { addresses: ['127.0.0.1:7701'], from: 'option', directory: undefined } as const
  const { cluster } = await surveyCluster({ connect, options: {}, endpoints })
  assert.deepEqual(
    cluster.probes.map(({ problem }) => problem),
    ['the client shows no certificate'],
  )
})

test('retries the survey until an election is over', async () => {
  const statuses = (leader: bigint): ReadonlyMap<string, StatusResponse> =>
    new Map(MEMBERS.map(({ id }) => [`10.9.9.${id}:7701`, statusOf(id, leader)]))
  const [before, after] = [statuses(0n), statuses(2n)]
  const session = sessionWith(after, [...after.keys()])
  let asked = 0
  const status = async (address: string): Promise<StatusResponse | undefined> =>
    (asked++ < MEMBERS.length ? before : after).get(address)
  const connect: CommandSession['connect'] = (options) => Object.assign(session.connect(options), { status })
  const { cluster } = await surveyCluster({ ...session, connect })
  assert.deepEqual([cluster.leader, asked], [1, 2 * MEMBERS.length])
})

test('of 1,000 servers, asks the voters and the 20 worst, or all with a bounded number in flight', async () => {
  const members = Array.from({ length: 1_000 }, (_, at): Member => {
    const urls = [`http://s${at + 1}:7701`]
    return { id: BigInt(at + 1), name: `S${at + 1}`, isLearner: at >= 5, peerUrls: urls, clientUrls: urls }
  })
  const replicas = members.map(({ id }) => ({ memberId: id, isAway: id > 970n, isFull: id === 500n }))
  const counts = { asked: 0, inFlight: 0, most: 0 }
  const client = {
    memberList: async () => ({ members }),
    spaces: { list: async () => [{ replicas }] },
    async status(address: string) {
      counts.asked++
      counts.most = Math.max(counts.most, ++counts.inFlight)
      await Promise.resolve()
      counts.inFlight--
      return statusOf(BigInt(Number.parseInt(address.slice(1))), 1n)
    },
  }
  const endpoints = { addresses: ['s1:7701', 's100:7701'], from: 'option', directory: undefined } as const
  const session = { connect: () => client as unknown as Client, options: {}, endpoints }
  const { cluster, foreignEndpoints, large: largeCluster } = await surveyCluster(session)
  assert.deepEqual(
    [counts.asked, cluster.probes[5]?.name, isWritable(cluster), foreignEndpoints],
    [25, 'S971', true, []],
  )
  assert.ok(largeCluster)
  assert.match(describeLargeCluster(largeCluster), /^1000 servers: 30 unreachable, 1 with a full disk/)
  assert.match(examineUnexamined(largeCluster, String)[0]?.what ?? '', /^11 more servers are/)
  const all = await surveyCluster(session, true)
  assert.deepEqual([all.cluster.probes.length, all.large, counts.most], [1_000, undefined, 64])
})
