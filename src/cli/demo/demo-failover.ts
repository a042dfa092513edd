/**
 * The default `skein demo`: kills three of five servers and restarts them. Each claim is verified before it is printed.
 */
import { FAILURES, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { countCaughtUp, fetchStatuses, pause, waitForLeader } from '../cluster/wait-for-leader.ts'
import { majorityOf } from '../../ops/health/index.ts'
import type { Connect } from '../client-session.ts'
import { prefixEnd, type Client } from '../../client/index.ts'
import type { ServerView, Supervisor } from '../../ops/node/supervisor/index.ts'
import type { Column, Row } from '../table.ts'

export type Narrator = {
  readonly chapter: (title: string) => void
  readonly narrate: (sentence: string, facts: Readonly<Record<string, unknown>>) => void
  readonly show: (columns: readonly Column[], rows: readonly Row[]) => void
}

const KEY = utf8('User_Balance')
const LEDGER = utf8('payment/')
const PAYMENTS = 20
/** Timeout for elections and for a write to be rejected. */
const LIMIT_MS = 15_000

export async function runFailoverDemo(
  supervisor: Supervisor,
  connect: Connect,
  { chapter, narrate }: Narrator,
): Promise<void> {
  const { servers } = supervisor
  const addresses = servers.map((server) => server.address)
  const clusterClient = connect({ endpoints: addresses })
  const connectTo = (server: ServerView): Client => connect({ endpoints: [server.address], timeoutMs: LIMIT_MS })
  const server = (i: number): ServerView => servers[i % servers.length] as ServerView
  const quorum = majorityOf(servers.length)
  /** The key and value of every acknowledged write, to check at the end that none was lost. */
  const acknowledged = new Map<string, string>()
  const save = async (client: Client, key: Uint8Array, value: string): Promise<number> => {
    const startedMs = performance.now()
    await client.put(key, utf8(value))
    acknowledged.set(text(key), value)
    return performance.now() - startedMs
  }
  const currentLeader = async (): Promise<number> => {
    const deadlineMs = performance.now() + LIMIT_MS
    const leader = await waitForLeader(clusterClient, addresses, () => performance.now() > deadlineMs)
    expect(leader !== undefined, `no server leads after ${LIMIT_MS / 1000} s`)
    return leader as number
  }

  chapter('Five servers act as one.')
  const first = await currentLeader()
  const leader = server(first).name
  narrate(`${servers.map((server) => server.name).join(', ')} run as separate processes. ${leader} leads.`, { leader })
  const [writer, reader, through] = [server(first + 1), server(first + 2), connectTo(server(first + 1))]
  // A quorum can elect a leader before the writer has its peer connections.
  await countCaughtUp(clusterClient, addresses, LIMIT_MS)
  await through.status(writer.address)
  const tookMs = await save(through, KEY, '100')
  await expectBalance(connectTo(reader), '100', false)
  const agreedBy = await countCaughtUp(clusterClient, addresses, LIMIT_MS)
  expect(agreedBy === servers.length, `only ${agreedBy} of ${servers.length} servers have the write on disk`)
  narrate(
    `User_Balance=100 saved through ${writer.name}, read through ${reader.name}: agreed by ${agreedBy} of ${servers.length}, quorum ${quorum}, ${tookMs.toFixed(1)} ms.`,
    { agreedBy, servers: servers.length, quorum, tookMs: Number(tookMs.toFixed(1)) },
  )
  for (let i = 1; i <= PAYMENTS; i++) await save(through, utf8(`payment/${String(i).padStart(2, '0')}`), `paid ${i}`)
  narrate(`${PAYMENTS} payments recorded.`, { payments: PAYMENTS })

  chapter('Two are killed, the leader among them.')
  const killed = [server(first), server(first + 4)]
  for (const server of killed) await supervisor.kill(server.name)
  const nextMs = await save(connectTo(server(first + 1)), KEY, '80')
  await expectBalance(connectTo(server(first + 3)), '80', false)
  const second = await currentLeader()
  narrate(
    `SIGKILL stops ${killed.map((server) => server.name).join(' and ')}. The other ${quorum} first elect ${server(second).name}, and then save User_Balance=80, after ${(nextMs / 1000).toFixed(1)} s.`,
    { killed: killed.map((server) => server.name), leader: server(second).name, tookMs: Number(nextMs.toFixed(1)) },
  )

  chapter('A third is killed: two of five are not a quorum.')
  killed.push(server(second))
  await supervisor.kill(server(second).name)
  const survivors = servers.filter((server) => killed.every((other) => other.name !== server.name))
  await untilLeaderless(clusterClient, survivors)
  const survivor = connectTo(survivors[0] as ServerView)
  const refusedMs = await expectRejection(survivor, narrate)
  await expectBalance(survivor, '80', true)
  narrate(`A serializable read still answers, from what ${survivors[0]?.name} knows: User_Balance=80.`, {
    serializable: '80',
    refusedMs: Number(refusedMs.toFixed(1)),
  })

  chapter('All come back.')
  await Promise.all(killed.map(async (server) => supervisor.restart(server.name)))
  const third = await currentLeader()
  for (const server of servers) {
    const client = connectTo(server)
    await expectBalance(client, '80', false)
    await expectAll(client, server.name, acknowledged)
  }
  narrate(
    `${server(third).name} leads. Each of the ${servers.length} servers has all ${acknowledged.size} keys that were acknowledged, and not the write that was refused.`,
    { leader: server(third).name, keys: acknowledged.size },
  )
}

async function expectBalance(client: Client, value: string, serializable: boolean): Promise<void> {
  const response = await client.range({ key: KEY, serializable })
  const found = response.kvs[0] === undefined ? 'nothing' : text(response.kvs[0].value)
  expect(found === value, `User_Balance should be ${value} and is ${found}`)
}

/** Checks that a server has all keys that were acknowledged, and no others. */
async function expectAll(client: Client, name: string, acknowledged: ReadonlyMap<string, string>): Promise<void> {
  const { kvs } = await client.range({ key: LEDGER, rangeEnd: prefixEnd(LEDGER) })
  const found = new Map(kvs.map((kv) => [text(kv.key), text(kv.value)]))
  found.set(text(KEY), '80')
  const missing = [...acknowledged].filter(([key, value]) => found.get(key) !== value)
  expect(missing.length === 0, `${name} lacks ${missing.map(([key]) => key).join(', ')}`)
  expect(found.size === acknowledged.size, `${name} has ${found.size} keys, and ${acknowledged.size} were written`)
}

/** Waits until the remaining servers have noticed the loss of quorum. */
async function untilLeaderless(client: Client, survivors: readonly ServerView[]): Promise<void> {
  const deadlineMs = performance.now() + LIMIT_MS
  const addresses = survivors.map((server) => server.address)
  for (;;) {
    const statuses = await fetchStatuses(client, addresses)
    if (statuses.every((status) => status?.leader === 0n)) return
    expect(
      performance.now() < deadlineMs,
      `${LIMIT_MS / 1000} s after the quorum was lost a server still believes in a leader`,
    )
    await pause(20)
  }
}

/** Checks that a write is rejected with `no-leader`, and returns how long that took. */
async function expectRejection(client: Client, narrate: Narrator['narrate']): Promise<number> {
  const startedMs = performance.now()
  const refusal = await client.put(KEY, utf8('60')).then(
    () => undefined,
    (error: unknown) => error,
  )
  const tookMs = performance.now() - startedMs
  expect(refusal !== undefined, 'a write was acknowledged by two servers of five')
  if (!(refusal instanceof SkeinError)) throw refusal
  expect(refusal.code === 'no-leader', `the write should be refused with no-leader, not with ${refusal.code}`)
  expect(tookMs < LIMIT_MS, `the refusal took ${tookMs} ms`)
  const { meaning, hint } = FAILURES[refusal.code]
  narrate(`User_Balance=60 is refused after ${(tookMs / 1000).toFixed(1)} s with ${refusal.code}: ${meaning}`, {
    refused: refusal.code,
    message: refusal.message,
  })
  narrate(hint, { hint })
  return tookMs
}

export function expect(condition: boolean, otherwise: string): void {
  if (!condition) throw new Error(`a check of the demo failed: ${otherwise}`)
}
