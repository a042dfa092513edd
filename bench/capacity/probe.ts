/**
 * The steady probe of a capacity run: it writes and reads back, in `default` and where the load is. It has a thread of
 * its own, so that the load's event loop adds nothing to its latency.
 */
import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData, type MessagePort } from 'node:worker_threads'
import { codecs, Skein } from '../../src/index.ts'
import { connectS3, type S3Target } from '../objects/s3.ts'
import { pause } from '../operations/row.ts'

const PAUSE_MS = 100
/** A longer wait is printed with its time, by which the servers' logs can be searched for its cause. */
const SLOW_MS = 1_000
const OBJECT_BYTES = 4_096

export type ProbeTargets = {
  readonly endpoints: readonly string[]
  readonly shardedSpace?: string
  readonly s3?: S3Target
}

/** Since the last reading. A request in flight counts with its age. */
export type ProbeReading = { readonly longestMs: number; readonly errors: readonly string[] }

export type Probe = { read(): Promise<ProbeReading>; stop(): Promise<unknown> }

export async function startProbe(targets: ProbeTargets): Promise<Probe> {
  const worker = new Worker(new URL(import.meta.url), { workerData: targets })
  // The thread reports once it has connected.
  await once(worker, 'message')
  return {
    async read() {
      worker.postMessage('read', [])
      const [reading] = (await once(worker, 'message')) as [ProbeReading]
      return reading
    },
    stop: async () => worker.terminate(),
  }
}

type Register = {
  readonly name: string
  write(value: string): Promise<unknown>
  read(): Promise<string | undefined>
}

function registersOf({ endpoints, shardedSpace, s3: s3Target }: ProbeTargets): readonly Register[] {
  const client = Skein.connect({ endpoints })
  const spaces = [
    client.with({ codec: codecs.text }),
    ...(shardedSpace === undefined ? [] : [client.space(shardedSpace, { kind: 'sharded' })]),
  ]
  const registers = spaces.map((space, at): Register => ({
    name: at === 0 ? 'key' : 'sharded key',
    write: async (value) => space.put('probe/key', value),
    read: async () => (await space.get('probe/key'))?.value,
  }))
  if (s3Target === undefined) return registers
  const s3 = connectS3(s3Target)
  const object: Register = {
    name: 'object',
    write: async (value) => s3.put('probe', Buffer.from(value.padEnd(OBJECT_BYTES))),
    read: async () => (await s3.read('probe')).toString().trimEnd(),
  }
  return [...registers, object]
}

async function probe(port: MessagePort, targets: ProbeTargets): Promise<void> {
  let longestMs = 0
  let errors: string[] = []
  const inFlight = new Set<{ readonly startMs: number }>()
  const timed = async <T>(what: string, request: () => Promise<T>): Promise<T> => {
    const timing = { startMs: performance.now() }
    inFlight.add(timing)
    try {
      return await request()
    } finally {
      inFlight.delete(timing)
      const tookMs = performance.now() - timing.startMs
      longestMs = Math.max(longestMs, tookMs)
      if (tookMs >= SLOW_MS) console.log(`    ${new Date().toISOString()}: ${what} took ${Math.round(tookMs)} ms`)
    }
  }
  const repeat = async (register: Register): Promise<void> => {
    for (let n = 0; ; n++) {
      try {
        await timed(`writing the ${register.name}`, async () => register.write(`${n}`))
        const value = await timed(`reading the ${register.name}`, async () => register.read())
        if (value !== `${n}`) errors.push(`the probe wrote ${n}, and read ${value}`)
      } catch (error) {
        errors.push(`the probe failed: ${String(error)}`)
      }
      await pause(PAUSE_MS)
    }
  }
  port.on('message', () => {
    const ages = Array.from(inFlight, ({ startMs }) => performance.now() - startMs)
    port.postMessage({ longestMs: Math.max(longestMs, ...ages), errors } satisfies ProbeReading, [])
    longestMs = 0
    errors = []
  })
  const registers = registersOf(targets)
  await Promise.all(registers.map(async (register) => register.write('')))
  port.postMessage('connected', [])
  await Promise.all(registers.map(repeat))
}

if (!isMainThread && parentPort !== null) await probe(parentPort, workerData as ProbeTargets)
