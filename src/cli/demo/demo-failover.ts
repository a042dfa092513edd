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
  readonly say: (sentence: string, facts: Readonly<Record<string, unknown>>) => void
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
  { chapter, say }: Narrator,
): Promise<void> {
  const { servers } = supervisor
  const addresses = servers.map((server) => server.address)
  const all = connect({ endpoints: addresses })
  const to = (server: ServerView): Client => connect({ endpoints: [server.address], timeoutMs: LIMIT_MS })
  const server = (i: number): ServerView => servers[i % servers.length] as ServerView
  const quorum = majorityOf(servers.length)
  /** The key and value of every acknowledged write, to check at the end that none was lost. */
  const acknowledged = new Map<string, string>()
  const save = async (client: Client, key: Uint8Array, value: string): Promise<number> => {
    const began = performance.now()
    await client.put(key, utf8(value))
    acknowledged.set(text(key), value)
    return performance.now() - began
  }
  const leaderNow = async (): Promise<number> => {
    const end = performance.now() + LIMIT_MS
    const leader = await waitForLeader(all, addresses, () => performance.now() > end)
    expect(leader !== undefined, `no server leads after ${LIMIT_MS / 1000} s`)
    return leader as number
  }

  chapter('Five servers act as one.')
  const first = await leaderNow()
  const leader = server(first).name
  say(`${servers.map((one) => one.name).join(', ')} run as separate processes. ${leader} leads.`, { leader })
  const [writer, reader, through] = [server(first + 1), server(first + 2), to(server(first + 1))]
  await all.status(writer.address)
  await through.status(writer.address)
  const tookMs = await save(through, KEY, '100')
  await expectBalance(to(reader), '100', false)
  const agreedBy = await countCaughtUp(all, addresses, LIMIT_MS)
  expect(agreedBy === servers.length, `only ${agreedBy} of ${servers.length} servers have the write on disk`)
  say(
    `User_Balance=100 saved through ${writer.name}, read through ${reader.name}: agreed by ${agreedBy} of ${servers.length}, quorum ${quorum}, ${tookMs.toFixed(1)} ms.`,
    { agreedBy, servers: servers.length, quorum, tookMs: Number(tookMs.toFixed(1)) },
  )
  for (let i = 1; i <= PAYMENTS; i++) await save(through, utf8(`payment/${String(i).padStart(2, '0')}`), `paid ${i}`)
  say(`${PAYMENTS} payments recorded.`, { payments: PAYMENTS })

  chapter('Two are killed, the leader among them.')
  const dead = [server(first), server(first + 4)]
  for (const one of dead) await supervisor.kill(one.name)
  const nextMs = await save(to(server(first + 1)), KEY, '80')
  await expectBalance(to(server(first + 3)), '80', false)
  const second = await leaderNow()
  say(
    `SIGKILL stops ${dead.map((one) => one.name).join(' and ')}. The other ${quorum} first elect ${server(second).name}, and then save User_Balance=80, after ${(nextMs / 1000).toFixed(1)} s.`,
    { killed: dead.map((one) => one.name), leader: server(second).name, tookMs: Number(nextMs.toFixed(1)) },
  )

  chapter('A third is killed: two of five are not a quorum.')
  dead.push(server(second))
  await supervisor.kill(server(second).name)
  const left = servers.filter((one) => dead.every((other) => other.name !== one.name))
  await untilLeaderless(all, left)
  const survivor = to(left[0] as ServerView)
  const refusedMs = await expectRejection(survivor, say)
  await expectBalance(survivor, '80', true)
  say(`A serializable read still answers, from what ${left[0]?.name} knows: User_Balance=80.`, {
    serializable: '80',
    refusedMs: Number(refusedMs.toFixed(1)),
  })

  chapter('All come back.')
  await Promise.all(dead.map(async (one) => supervisor.restart(one.name)))
  const third = await leaderNow()
  for (const one of servers) {
    const client = to(one)
    await expectBalance(client, '80', false)
    await expectAll(client, one.name, acknowledged)
  }
  say(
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
async function untilLeaderless(client: Client, left: readonly ServerView[]): Promise<void> {
  const end = performance.now() + LIMIT_MS
  const addresses = left.map((server) => server.address)
  for (;;) {
    const statuses = await fetchStatuses(client, addresses)
    if (statuses.every((status) => status?.leader === 0n)) return
    expect(
      performance.now() < end,
      `${LIMIT_MS / 1000} s after the quorum was lost a server still believes in a leader`,
    )
    await pause(20)
  }
}

/** Checks that a write is rejected with `no-leader`, and returns how long that took. */
async function expectRejection(client: Client, say: Narrator['say']): Promise<number> {
  const began = performance.now()
  const refusal = await client.put(KEY, utf8('60')).then(
    () => undefined,
    (error: unknown) => error,
  )
  const tookMs = performance.now() - began
  expect(refusal !== undefined, 'a write was acknowledged by two servers of five')
  if (!(refusal instanceof SkeinError)) throw refusal
  expect(refusal.code === 'no-leader', `the write should be refused with no-leader, not with ${refusal.code}`)
  expect(tookMs < LIMIT_MS, `the refusal took ${tookMs} ms`)
  const { meaning, hint } = FAILURES[refusal.code]
  say(`User_Balance=60 is refused after ${(tookMs / 1000).toFixed(1)} s with ${refusal.code}: ${meaning}`, {
    refused: refusal.code,
    message: refusal.message,
  })
  say(hint, { hint })
  return tookMs
}

export function expect(isSo: boolean, otherwise: string): void {
  if (!isSo) throw new Error(`a check of the demo failed: ${otherwise}`)
}
