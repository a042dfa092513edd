/** The soak's workloads outside the default space: a sharded space, CRDTs and objects. */
import { type AvailableSpace, type Client, codecs } from '../../../src/client/index.ts'
import { checkAvailable, type Effect, type Saw, type Wrote } from '../../../src/lab/checkers/index.ts'
import { serverName } from '../../../src/lab/real/command-lines.ts'
import { checkRecord, createRecord } from '../../../src/lab/scenarios/history-recorder.ts'
import { commitSteps, stepsOf } from '../../../src/lab/scenarios/list-append.ts'
import { APPLICATION_USER } from '../../../src/lab/scenarios/mixed/users.ts'
import { useRegister } from '../../../src/lab/scenarios/register.ts'
import { type SimS3Request, type SimS3Response, sendS3Request } from '../../../src/lab/scenarios/s3-client.ts'
import { abortUploads, createMultipartCheck } from '../../../src/lab/scenarios/s3-multipart.ts'
import { createVersions, listVersions } from '../../../src/lab/scenarios/s3-versions.ts'
import { contentOf, createRegisters } from '../../../src/lab/scenarios/s3-register.ts'
import { BUCKET } from '../../../src/lab/scenarios/s3-retries.ts'
import { isUnknownOutcome } from '../../../src/lab/scenarios/scenario-template.ts'
import { refuse } from '../../../src/platform/base/index.ts'
import { retry } from './cluster.ts'
import { dump } from './strong-workloads.ts'
import type { Soak, SoakWorkload } from './windows.ts'

export const SHARDED_SPACE = 'users'
export const VERSIONED_BUCKET = 'albums'
export const AVAILABLE_SPACE = 'carts'
export const PARTITION_KEYS = ['a/', 'h/', 'p/', 'w/'] as const
const OPERATIONS_PER_REGISTER = 20
/** More than a client performs in a window. Objects are named after the operation's number. */
const OPERATIONS_PER_WINDOW = 1_200

export const SHARDS: SoakWorkload = {
  name: 'shards',
  clients: 2,
  pauseMs: 600,
  open({ client, scope, firstScope }) {
    const record = createRecord()
    const spaceOf = (own: Client) =>
      own.space(SHARDED_SPACE, { kind: 'sharded' }).with({ codec: codecs.json<number>() })
    return {
      async act(turn) {
        const partitionKey = PARTITION_KEYS[turn.integer(20, PARTITION_KEYS.length)] as string
        const key = `${partitionKey}${scope}${Math.floor(turn.number / OPERATIONS_PER_REGISTER)}`
        await useRegister(turn, spaceOf(turn.client), key, record)
      },
      check: async () => checkRecord('linearizable', record, 'cas-register'),
      history: () => record.lines.join(''),
      async clear() {
        for (const partitionKey of PARTITION_KEYS)
          await spaceOf(client).deleteRange({ from: partitionKey + firstScope, to: `${partitionKey}${scope}~` })
      },
    }
  },
}

const ACROSS = { acrossPartitions: true } as const

/** Transfers and list appends across shards, as in the scenario `cross-shard`. The balances start at 0. */
export const CROSS_SHARD: SoakWorkload = {
  name: 'cross-shard',
  clients: 2,
  pauseMs: 1_500,
  open({ soak, client, scope, firstScope }) {
    const lists = createRecord()
    const problems: string[] = []
    const accounts = PARTITION_KEYS.map((partitionKey) => `${partitionKey}${scope}balance`)
    const spaceOf = <T>(own: Client) => own.space(SHARDED_SPACE, { kind: 'sharded' }).with({ codec: codecs.json<T>() })
    const checkTotal = async (own: Client): Promise<void> => {
      const balances = (await spaceOf<number>(own).getMany(accounts, ACROSS)).map((entry) => entry?.value ?? 0)
      if (balances.reduce((sum, balance) => sum + balance) !== 0)
        problems.push(`sum: the balances are ${balances.join()}`)
    }
    const transfer = async (own: Client, from: string, to: string, amount: number): Promise<void> => {
      const space = spaceOf<number>(own)
      const [payer, payee] = await Promise.all([space.get(from), space.get(to)])
      const { succeeded } = await space
        .txn(ACROSS)
        .if(space.when(from).unchangedSince(payer), space.when(to).unchangedSince(payee))
        .do(space.op.put(from, (payer?.value ?? 0) - amount), space.op.put(to, (payee?.value ?? 0) + amount))
        .commit()
      if (succeeded) soak.reached('transfers across partitions')
    }
    const listKeys = new Set<string>()
    const transact = async (own: Client, id: string, steps: ReturnType<typeof stepsOf>): Promise<void> => {
      const space = spaceOf<readonly number[]>(own)
      for (const [, key] of steps) listKeys.add(key)
      await lists.run({ process: id, f: 'txn', value: steps }, async () => {
        const committed = await commitSteps(space, space.txn(ACROSS), steps)
        const isWorkload = own !== client
        if (isWorkload && committed !== undefined) soak.reached('list transactions')
        return committed
      })
    }
    let checks = 0
    return {
      async act(turn) {
        const { client: own, id, fraction, integer } = turn
        const accountAt = (offset: number): string =>
          accounts[(integer(22, accounts.length) + offset) % accounts.length] as string
        if (fraction(21) < 0.2) return checkTotal(own)
        if (fraction(21) < 0.6) return transfer(own, accountAt(0), accountAt(1 + integer(23, 3)), 1 + integer(24, 50))
        const steps = stepsOf(
          turn,
          (round, list) => `${PARTITION_KEYS[list % PARTITION_KEYS.length]}${scope}${round}.${list}`,
        )
        await transact(own, id, steps)
      },
      async check() {
        await checkTotal(client)
        // The final read shows a lost append, and gives even the shortest history a dependency.
        const id = `check-${++checks}`
        await transact(client, id, [['append', `${PARTITION_KEYS[0]}${scope}final`, checks]])
        await transact(
          client,
          id,
          Array.from(listKeys, (key) => ['r', key, null]),
        )
        return [...problems, ...checkRecord('serializable', lists, 'append', { strict: true })]
      },
      history: () => lists.lines.join(''),
      async clear() {
        for (const partitionKey of PARTITION_KEYS)
          await spaceOf(client).deleteRange({ from: partitionKey + firstScope, to: `${partitionKey}${scope}~` })
      },
    }
  },
}

/** A counter, a register, and three elements of a set. */
const ENTRIES = ['counter', 'register', 'a', 'b', 'c'] as const
type Entry = (typeof ENTRIES)[number]

const cartsOf = (client: Client): AvailableSpace => client.space(AVAILABLE_SPACE, { kind: 'available' })

async function readEntry(space: AvailableSpace, scope: string, entry: Entry, isFresh: boolean): Promise<Saw['shown']> {
  const options = isFresh ? { atMostStaleMs: 0 } : {}
  if (entry === 'counter') return space.counter(scope + entry).get(options)
  if (entry === 'register') return space.register(scope + entry).all(options)
  return (await space.set(`${scope}set`).has(entry, options)) ? [entry] : []
}

async function writeEntry(space: AvailableSpace, scope: string, entry: Entry, effect: Effect): Promise<unknown> {
  if (entry === 'counter' || entry === 'register') {
    if (effect.type === 'remove' && entry === 'counter') return space.counter(scope + entry).delete({ force: true })
    if (effect.type === 'remove') return space.register(scope + entry).delete()
    if (effect.type === 'add') return space.counter(scope + entry).add(effect.amount)
    return space.register(scope + entry).put(effect.value)
  }
  const set = space.set(`${scope}set`)
  return effect.type === 'remove' ? set.delete(entry) : set.add(entry)
}

function drawEffect(entry: Entry, id: string, fraction: number): Effect {
  if (entry === 'counter') return { type: 'add', amount: 1 + Math.floor(fraction * 9) }
  if (fraction < 0.25) return { type: 'remove' }
  return { type: 'put', value: entry === 'register' ? id : entry }
}

/** Every server has a replica and a client of its own, so the checker knows which replica served each request. */
export const CRDTS: SoakWorkload = {
  name: 'crdts',
  clients: 5,
  pauseMs: 2_000,
  isPinned: true,
  open({ soak: { cluster }, client, scope }) {
    const writes: Wrote[] = []
    const reads: Saw[] = []
    let position = 0
    const read = async (own: Client, server: number, cell: Entry, isFinal: boolean): Promise<void> => {
      const [copy, invoked] = [serverName(server), position++]
      const shown = await readEntry(cartsOf(own), scope, cell, isFinal)
      reads.push({ cell, by: `client${server}`, copy, invoked, completed: position++, hasAll: isFinal, isFinal, shown })
    }
    return {
      async act({ client: own, id, fraction, integer }, server) {
        const cell = ENTRIES[integer(0, ENTRIES.length)] as Entry
        if (fraction(1) < 0.4) return read(own, server, cell, false)
        const effect = drawEffect(cell, id, fraction(2))
        const write = { cell, by: `client${server}`, effect, part: undefined, invoked: position++ }
        try {
          await writeEntry(cartsOf(own), scope, cell, effect)
        } catch (error) {
          if (isUnknownOutcome(error)) writes.push({ ...write, copy: undefined, completed: Infinity, isOwed: false })
          throw error
        }
        return void writes.push({ ...write, copy: serverName(server), completed: position++, isOwed: true })
      },
      async check() {
        await Promise.all(
          cluster.endpoints.map(async (_, server) => {
            const own = cluster.connect(APPLICATION_USER, server)
            try {
              for (const cell of ENTRIES) await retry(async () => read(own, server, cell, true))
            } finally {
              own.close()
            }
          }),
        )
        return checkAvailable(writes, reads)
      },
      history: () => dump({ writes, reads }),
      async clear() {
        for (const entry of ENTRIES) await writeEntry(cartsOf(client), scope, entry, { type: 'remove' })
      },
    }
  },
}

/** Sends one request to one server. Its path is relative to the bucket. */
export async function sendS3(
  { cluster, signer }: Pick<Soak, 'cluster' | 'signer'>,
  server: number,
  request: SimS3Request,
  bucket: string = BUCKET,
): Promise<SimS3Response> {
  const { world, endpoints, tls } = cluster
  const endpoint = endpoints[server % endpoints.length] as string
  return sendS3Request(world, endpoint, signer, { ...request, path: `/${bucket}/${request.path}`, tls })
}

export const OBJECTS: SoakWorkload = {
  name: 'objects',
  clients: 2,
  pauseMs: 1_500,
  open({ soak, client, index }) {
    const registers = createRegisters()
    let deletes = 0
    return {
      async act(turn) {
        await registers.access({ ...turn, number: index * OPERATIONS_PER_WINDOW + turn.number }, async (request) => {
          const response = await sendS3(soak, turn.integer(20, soak.cluster.endpoints.length), request)
          if (response.status === 403) refuse('permission-denied', `${request.method} ${request.path} got 403`)
          return response
        })
      },
      check: async () => [...registers.problems, ...checkRecord('linearizable', registers.record, 'cas-register')],
      history: () => registers.record.lines.join(''),
      async clear() {
        const { entries } = await client.buckets.listObjects(BUCKET, { prefix: 'object/' })
        for (const { key } of entries) await sendS3(soak, deletes++, { method: 'DELETE', path: key })
      },
    }
  },
}

/** Multipart uploads, and overwrites of one object, in a versioned bucket. */
export const VERSIONS: SoakWorkload = {
  name: 'versions',
  clients: 1,
  pauseMs: 4_000,
  open({ soak, scope }) {
    const [versions, multipart] = [createVersions(), createMultipartCheck(scope)]
    const history: string[] = []
    let requests = 0
    const send = async (request: SimS3Request, sender: Soak = soak): Promise<SimS3Response> => {
      const response = await sendS3(sender, requests++, request, VERSIONED_BUCKET)
      history.push(`${request.method} ${request.path} ${response.status}\n`)
      if (response.status === 403) refuse('permission-denied', `${request.method} ${request.path} got 403`)
      return response
    }
    const sendWithRetries = async (request: SimS3Request): Promise<SimS3Response> => retry(async () => send(request))
    return {
      async act(turn) {
        if (turn.fraction(0) < 0.5) return multipart.access(turn, send)
        const put = { method: 'PUT', path: `${scope}overwritten`, body: contentOf(turn.id) }
        const { status, fields } = await versions.send(put, send)
        if (!fields.has('x-amz-version-id')) soak.fail(`PUT ${put.path} got ${status} without a version id`)
      },
      async check() {
        await versions.lookAtAll(sendWithRetries)
        await multipart.verifyAll(sendWithRetries)
        return [...versions.problems, ...multipart.problems]
      },
      history: () => history.join(''),
      async clear() {
        await abortUploads(sendWithRetries)
        // Only root may delete a version.
        const asRoot = { ...soak, signer: soak.rootSigner }
        for (const { path, id } of (await listVersions('', sendWithRetries)) ?? [])
          await retry(async () => send({ method: 'DELETE', path: `${path}?versionId=${id}` }, asRoot))
      },
    }
  },
}
