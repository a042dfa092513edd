/** The awaited operations that both meters measure. They use only calls that 0.10.0 has too. */
import { EventEmitter, once } from 'node:events'
import type * as Library from '../../src/index.ts'

export const OPERATION_NAMES = [
  'get',
  'page',
  'put',
  'transact',
  'job',
  'job-id',
  'job-group',
  'job-delay',
  'lone-group',
] as const
export type OperationName = (typeof OPERATION_NAMES)[number]

export type Operation = {
  readonly run: () => Promise<unknown>
  /** Waits for the work that earlier runs have left behind. */
  readonly drain: () => Promise<void>
  readonly stop: () => Promise<void>
}

const VALUE = 'v'.repeat(256)
const RETRIES = { attempts: 3, backoffMs: 500 }
const GROUPS = 10
const NOTES = { count: 5_000, owners: 20, perPage: 50 } as const
/** A stride and a prime, which spread the keys without repeating one. */
const [KEY_STRIDE, KEY_COUNT] = [618_031, 1_000_003]

const alone = (run: Operation['run']): Operation => ({ run, drain: async () => undefined, stop: async () => undefined })

/** An awaited push, and a worker of the same client that completes the job. */
function jobs(client: Library.Client, name: string, optionsOf: (number: number) => Library.PushOptions): Operation {
  const queue = client.queue<{ number: number }>(name)
  const unfinished = new Set<number>()
  const events = new EventEmitter()
  let [number, completed] = [0, 0]
  const worker = queue.work(
    async ({ value }) => {
      if (!unfinished.delete(value.number)) events.emit('error', new Error(`job ${value.number} ran twice`))
    },
    {
      concurrency: 48,
      // Not the handler's end: the next push would race the completion, and the machine's speed would decide the count.
      onEvent({ type }) {
        if (type === 'completed' && ++completed === number) events.emit('idle')
      },
    },
  )
  return {
    async run() {
      unfinished.add(++number)
      return queue.push({ number }, { ...RETRIES, ...optionsOf(number) })
    },
    async drain() {
      if (completed < number) await once(events, 'idle')
    },
    stop: async () => worker.stop(),
  }
}

/** A grouped job that completes before the next is pushed. */
function loneGroupedJobs(client: Library.Client): Operation {
  const queue = client.queue<number>('lone-group')
  const events = new EventEmitter()
  const worker = queue.work(async () => undefined, { concurrency: 48, onEvent: ({ type }) => void events.emit(type) })
  let number = 0
  const push = async (): Promise<unknown> => queue.push(++number, { ...RETRIES, group: `tenant-${number % GROUPS}` })
  return { ...alone(async () => Promise.all([once(events, 'completed'), push()])), stop: async () => worker.stop() }
}

/** A page of an index, with its values decoded. */
async function pages(client: Library.Client): Promise<Operation> {
  const notes = client.with<{ owner: number; id: number; text: string }>({ prefix: 'notes/' })
  const noteOf = (id: number) => notes.op.put(`${id}`, { owner: id % NOTES.owners, id, text: 'n'.repeat(160) })
  await client.writeMany(Array.from({ length: NOTES.count }, (_, id) => noteOf(id)))
  const byOwner = notes.index(['owner', 'id'])
  await byOwner.build()
  let count = 0
  return alone(async () => {
    const { entries } = await byOwner.where({ owner: ++count % NOTES.owners }).page({ limit: NOTES.perPage })
    return entries.map(({ value }) => value)
  })
}

export async function startOperation(
  { codecs }: typeof Library,
  client: Library.Client,
  name: OperationName,
): Promise<Operation> {
  const texts = client.with({ codec: codecs.text })
  const counters = client.with<number>({ prefix: 'counters/' })
  let count = 0
  switch (name) {
    case 'get':
      await texts.put('key', VALUE)
      return alone(async () => texts.get('key'))
    case 'page':
      return pages(client)
    case 'put':
      return alone(async () => texts.put(`key/${(++count * KEY_STRIDE) % KEY_COUNT}`, VALUE))
    case 'transact':
      return alone(async () =>
        client.transact(async (tx) => tx.do(counters.op.put('a', ((await tx.get(counters, 'a')) ?? 0) + 1))),
      )
    case 'job':
      return jobs(client, name, () => ({}))
    case 'job-id':
      return jobs(client, name, (number) => ({ id: `order-${number}` }))
    case 'job-group':
      return jobs(client, name, (number) => ({ group: `tenant-${number % GROUPS}` }))
    case 'job-delay':
      return jobs(client, name, () => ({ delayMs: 1 }))
    case 'lone-group':
      return loneGroupedJobs(client)
    default:
      return name satisfies never
  }
}
