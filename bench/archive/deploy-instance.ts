/** One instance of the application that `service.ts` deploys. It writes all the time, and reports each acknowledgement. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Skein } from '../../src/index.ts'

export type InstanceOptions = {
  readonly dataDirectory: string
  readonly to: string
  readonly name: string
  /** Between the writes of each writer. */
  readonly pauseMs: number
  /** How a bad release fails in its start hook. */
  readonly failure?: 'throws' | 'dies' | undefined
}
export type InstanceRequest =
  | { readonly type: 'load'; readonly records: number }
  | { readonly type: 'time'; readonly writers: number; readonly forMs: number }
  | { readonly type: 'missing'; readonly keys: readonly string[] }
export type InstanceReport =
  | { readonly type: 'acknowledged'; readonly key: string; readonly atMs: number }
  | { readonly type: 'result'; readonly value: number }

const WRITERS = 4
const BATCH = 1_000

const { dataDirectory, to, name, pauseMs, failure } = JSON.parse(process.argv[2] ?? '') as InstanceOptions
const skein = Skein.open({ dataDirectory, listen: '127.0.0.1:0', backup: { to, handOver: 'bench' } }, () => undefined)
const records = skein.client.with<{ status: string; customer: number }>({ prefix: 'records/' })
const report = (message: InstanceReport): void => void process.send?.(message)
let [count, isPaused] = [0, false]

async function write(signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const key = `${name}-${count++}`
    const acknowledge = (): void => report({ type: 'acknowledged', key, atMs: Date.now() })
    await (isPaused
      ? sleep(10)
      : records.put(key, { status: 'new', customer: count }).then(acknowledge, () => sleep(10)))
    if (pauseMs > 0) await sleep(pauseMs)
  }
}

/** Resolves with a count: of records, of writes, or of missing keys. */
async function answer(request: InstanceRequest): Promise<number> {
  if (request.type === 'missing') {
    const missing = new Set(request.keys)
    for await (const { key } of records.scan()) missing.delete(key)
    return missing.size
  }
  if (request.type === 'load') {
    await Promise.all([records.index(['status', 'customer']).build(), records.index(['customer']).build()])
    const put = (at: number) =>
      records.op.put(`old-${at}`, { status: ['open', 'paid'][at % 2] ?? '', customer: at % 977 })
    for (let from = 0; from < request.records; from += BATCH)
      await skein.client.writeMany(Array.from({ length: BATCH }, (_, at) => put(from + at)))
    return request.records
  }
  isPaused = true
  await sleep(500)
  const [endMs, made] = [performance.now() + request.forMs, { writes: 0 }]
  const writeUntilEnd = async (writer: number): Promise<void> => {
    for (; performance.now() < endMs; made.writes++) await skein.client.put(`timed/${writer}`, 'value')
  }
  await Promise.all(Array.from({ length: request.writers }, async (_, writer) => writeUntilEnd(writer)))
  isPaused = false
  return made.writes
}

skein.onStart((signal) => {
  if (failure === 'dies') process.kill(process.pid, 'SIGKILL')
  if (failure === 'throws') throw new Error('a setting is missing')
  const writing = Promise.all(Array.from({ length: WRITERS }, async () => write(signal)))
  return async () => writing
})
process.on(
  'message',
  (request: InstanceRequest) => void answer(request).then((value) => report({ type: 'result', value })),
)
await skein.start().catch(() => process.exit(1))
report({ type: 'result', value: 0 })
