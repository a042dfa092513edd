/** Runs the same scenarios against the Lock and Election services of Skein and Debian's etcd, through grpc-js. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Client, ClientReadableStream, ServiceError } from '@grpc/grpc-js'
import { credentials, loadPackageDefinition, type ServiceClientConstructor } from '@grpc/grpc-js'
import { fromJSON } from '@grpc/proto-loader'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'

type Plain = Readonly<Record<string, unknown>>

/** Each message as `NAME: 'FIELD TYPE, …'`. Its fields are numbered from 1. */
const MESSAGES: Readonly<Record<string, string>> = {
  Header: 'cluster_id uint64, member_id uint64, revision int64, raft_term uint64',
  KeyValue: 'key bytes, create_revision int64, mod_revision int64, version int64, value bytes, lease int64',
  LeaderKey: 'name bytes, key bytes, rev int64, lease int64',
  NameLease: 'name bytes, lease int64',
  NameLeaseValue: 'name bytes, lease int64, value bytes',
  HeaderKey: 'header Header, key bytes',
  Key: 'key bytes',
  Name: 'name bytes',
  HeaderOnly: 'header Header',
  HeaderLeader: 'header Header, leader LeaderKey',
  LeaderValue: 'leader LeaderKey, value bytes',
  HeaderKv: 'header Header, kv KeyValue',
}

const messages = Object.fromEntries(
  Object.entries(MESSAGES).map(([name, fields]) => {
    const parts = fields.split(', ').map((field) => field.split(' ') as [string, string])
    return [name, { fields: Object.fromEntries(parts.map(([field, type], i) => [field, { type, id: i + 1 }])) }]
  }),
)

function service(name: string, methods: Readonly<Record<string, readonly [string, string]>>): Plain {
  const list = Object.entries(methods).map(([method, [requestType, responseType]]) => [
    method,
    { requestType, responseType, ...(method === 'Observe' && { responseStream: true }) },
  ])
  return { [name]: { methods: Object.fromEntries(list) as Plain } }
}

const root = loadPackageDefinition(
  fromJSON(
    {
      nested: {
        v3lockpb: {
          nested: {
            ...messages,
            ...service('Lock', { Lock: ['NameLease', 'HeaderKey'], Unlock: ['Key', 'HeaderOnly'] }),
          },
        },
        v3electionpb: {
          nested: {
            ...messages,
            ...service('Election', {
              Campaign: ['NameLeaseValue', 'HeaderLeader'],
              Proclaim: ['LeaderValue', 'HeaderOnly'],
              Leader: ['Name', 'HeaderKv'],
              Observe: ['Name', 'HeaderKv'],
              Resign: ['LeaderValue', 'HeaderOnly'],
            }),
          },
        },
      },
    } as never,
    { keepCase: true, longs: String, defaults: true, bytes: String },
  ),
) as unknown as {
  readonly v3lockpb: { readonly Lock: ServiceClientConstructor }
  readonly v3electionpb: { readonly Election: ServiceClientConstructor }
}

/** A cancellable call. An error counts as a response. */
type Asked = { readonly answer: Promise<Plain>; readonly cancel: () => void }
type Unary = (request: Plain, done: (error: ServiceError | null, answer: Plain) => void) => { cancel(): void }

class Caller {
  readonly #lock: Client
  readonly #election: Client
  readonly #endpoint: string
  constructor(endpoint: string) {
    this.#endpoint = endpoint
    this.#lock = new root.v3lockpb.Lock(endpoint, credentials.createInsecure())
    this.#election = new root.v3electionpb.Election(endpoint, credentials.createInsecure())
  }
  ask(method: string, request: Plain): Asked {
    const client = method === 'Lock' || method === 'Unlock' ? this.#lock : this.#election
    const call = (client as unknown as Readonly<Record<string, Unary>>)[method] as Unary
    let cancel = (): void => {}
    const answer = new Promise<Plain>((resolve) => {
      const open = call.call(client, request, (error, answer) =>
        resolve(error === null ? answer : { code: error.code, details: error.details }),
      )
      cancel = () => open.cancel()
    })
    return { answer, cancel }
  }
  async post(path: string, body: Plain): Promise<Plain> {
    const response = await fetch(`http://${this.#endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    return (await response.json()) as Plain
  }
  observe(name: Buffer): ClientReadableStream<Plain> {
    const observe = (this.#election as unknown as Readonly<Record<string, unknown>>)['Observe'] as (
      request: Plain,
    ) => ClientReadableStream<Plain>
    return observe.call(this.#election, { name })
  }
  close(): void {
    this.#lock.close()
    this.#election.close()
  }
}

/** Returns what a client sees, without what differs between any two clusters. */
function seen(value: unknown): unknown {
  return JSON.parse(
    JSON.stringify(value, (key, part: unknown) =>
      key === 'cluster_id' || key === 'member_id' || key === 'raft_term' ? undefined : part,
    ),
  ) as unknown
}

const name = Buffer.from('job')
const [ANN, BOB, CAY] = ['4660', '22136', '39612'] as const

/** Waits until the wait queue has this many keys. */
async function waitForKeys(caller: Caller, count: number, line = name): Promise<void> {
  const end = Buffer.from(line)
  end[end.length - 1] = (end.at(-1) ?? 0) + 1
  const range = { key: line.toString('base64'), range_end: end.toString('base64'), count_only: true }
  while (((await caller.post('kv/range', range))['count'] ?? '0') !== String(count))
    await new Promise((resolve) => setTimeout(resolve, 5))
}

async function lockStory(caller: Caller): Promise<unknown> {
  for (const ID of [ANN, BOB, CAY]) await caller.post('lease/grant', { ID, TTL: '600' })
  const told: unknown[] = []
  const ann = await caller.ask('Lock', { name, lease: ANN }).answer
  told.push(ann, await caller.ask('Lock', { name, lease: ANN }).answer)
  const bob = caller.ask('Lock', { name, lease: BOB })
  await waitForKeys(caller, 2)
  const cay = caller.ask('Lock', { name, lease: CAY })
  await waitForKeys(caller, 3)
  // A client that gives up must not hold up those behind it.
  bob.cancel()
  told.push(await bob.answer)
  await waitForKeys(caller, 2)
  told.push(await caller.ask('Unlock', { key: ann['key'] }).answer)
  const held = await cay.answer
  told.push(held, await caller.ask('Unlock', { key: held['key'] }).answer)
  told.push(await caller.ask('Unlock', { key: held['key'] }).answer)
  told.push(await caller.ask('Lock', { name, lease: '5' }).answer)
  const own = await caller.ask('Lock', { name }).answer
  assert.match(Buffer.from(String(own['key']), 'base64').toString(), /^job\/[0-9a-f]+$/)
  await caller.ask('Unlock', { key: own['key'] }).answer
  return seen(told)
}

async function electionStory(caller: Caller): Promise<unknown> {
  const told: unknown[] = []
  const ask = async (method: string, request: Plain): Promise<Plain> => {
    const answer = await caller.ask(method, request).answer
    told.push([method, answer])
    return answer
  }
  await ask('Leader', { name })
  await ask('Proclaim', {})
  await ask('Resign', {})
  const values: unknown[] = []
  const watching = caller.observe(name)
  watching.on('error', () => {})
  watching.on('data', (message: Plain) => values.push(seen(message['kv'])))
  const heard = async (count: number): Promise<void> => {
    while (values.length < count) await new Promise((resolve) => setTimeout(resolve, 5))
  }
  const { leader } = await ask('Campaign', { name, lease: ANN, value: Buffer.from('ann') })
  await heard(1)
  await ask('Campaign', { name, lease: ANN, value: Buffer.from('ann') })
  await ask('Campaign', { name, lease: ANN, value: Buffer.from('ann again') })
  await heard(2)
  await ask('Proclaim', { leader, value: Buffer.from('ann at last') })
  await heard(3)
  await ask('Leader', { name })
  const bob = caller.ask('Campaign', { name, lease: BOB, value: Buffer.from('bob') })
  await waitForKeys(caller, 2)
  const cay = caller.ask('Campaign', { name, lease: CAY, value: Buffer.from('cay') })
  await waitForKeys(caller, 3)
  cay.cancel()
  await waitForKeys(caller, 2)
  await ask('Resign', { leader })
  told.push(await bob.answer)
  await heard(4)
  await ask('Proclaim', { leader, value: Buffer.from('too late') })
  await ask('Resign', { leader })
  await ask('Leader', { name })
  watching.cancel()
  return [seen(told), values]
}

describe('locks and elections are etcd’s', { skip: missing('etcd') }, () => {
  let skein: TestCluster
  let etcd: EtcdCluster
  let callers: readonly [Caller, Caller]
  before(async () => {
    ;[skein, etcd] = await Promise.all([startCluster(1), startEtcd(1)])
    callers = [new Caller(skein.endpoints[0] as string), new Caller(etcd.endpoints[0] as string)]
  })
  after(async () => {
    for (const caller of callers ?? []) caller.close()
    await Promise.all([skein?.close(), etcd?.close()])
  })

  test('locks', { timeout: 120_000 }, async () => {
    const [ours, theirs] = await Promise.all(callers.map(lockStory))
    assert.deepEqual(ours, theirs)
  })

  test('elections', { timeout: 120_000 }, async () => {
    const [ours, theirs] = await Promise.all(callers.map(electionStory))
    assert.deepEqual(ours, theirs)
  })

  // This runs last, because Debian's etcd 3.4 differs here and earlier scenarios compare revisions.
  test('a waiter whose lease expires does not get the lock, as in etcd 3.5', { timeout: 120_000 }, async () => {
    const [caller] = callers
    const [holder, waiter] = ['777001', '777002']
    for (const ID of [holder, waiter]) await caller.post('lease/grant', { ID, TTL: '600' })
    const line = Buffer.from('other')
    const { key } = await caller.ask('Lock', { name: line, lease: holder }).answer
    const late = caller.ask('Lock', { name: line, lease: waiter })
    await waitForKeys(caller, 2, line)
    await caller.post('lease/revoke', { ID: waiter })
    await caller.ask('Unlock', { key }).answer
    assert.deepEqual(await late.answer, { code: 2, details: 'mutex: session is expired' })
  })
})
