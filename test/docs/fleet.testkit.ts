/** Runs instances of the example shop as processes, and checks acknowledged orders against completed jobs. */
import { type ChildProcess, fork } from 'node:child_process'
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { type Client, codecs, type JobQueue, SkeinError } from '../../src/index.ts'
import type { InstanceReport } from './fleet-instance.ts'
import { pause } from '../support/processes.testkit.ts'

const PROGRAM = fileURLToPath(new URL('fleet-instance.js', import.meta.url))
const LIBRARY = import.meta.resolve('skein')

/** An order confirmation. The store has one such key per completion of the order's job. */
type Confirmed = { readonly id: string; readonly by: string }

/** Retries a read, because on a busy machine an election may outlast the call's timeout. */
export async function retryRead<T>(read: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await read()
    } catch (error) {
      if (!(error instanceof SkeinError && error.retryable)) throw error
      await pause(100)
    }
  }
}

export async function untilDrained(queue: Pick<JobQueue<unknown>, 'counts'>): Promise<void> {
  for (let left = 1; left > 0; await pause(100)) {
    const { waiting, active, delayed } = await retryRead(async () => queue.counts())
    left = waiting + active + delayed
  }
}

/** Every acknowledged job must be completed, and no job twice. */
export function assertCompletedOnce(acknowledged: readonly string[], completed: readonly string[]): void {
  const once = new Set(completed)
  assert.deepEqual(
    { lost: acknowledged.filter((id) => !once.has(id)), twice: completed.length - once.size },
    { lost: [], twice: 0 },
  )
}

/** The confirmations so far, including duplicates. */
async function confirmedIn(client: Client): Promise<readonly Confirmed[]> {
  const entries = await retryRead(async () => client.scan({ prefix: 'shop/sent/' }).all())
  const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)
  return entries.map(({ key, value }) => ({
    id: text(key).split('/')[2] ?? '',
    by: text(value).split(' ')[0] ?? '',
  }))
}

export type Fleet = {
  /** The orders that were acknowledged. */
  readonly ordered: readonly string[]
  /** `library` is the path of another build's client module. */
  start(name: string, library?: string): void
  kill(name: string): Promise<void>
  /** Resolves when each of these instances has confirmed `orders` more orders. */
  worked(names: readonly string[], orders: number): Promise<void>
  /** Stops ordering, drains the queue, and checks that each order was confirmed exactly once. */
  finish(): Promise<void>
  close(): void
}

export function startFleet(endpoints: readonly string[], client: Client): Fleet {
  const children = new Map<string, ChildProcess>()
  const ordered: string[] = []
  const doneBy = async (names: readonly string[]): Promise<readonly number[]> => {
    for (const name of names) assert.equal(children.get(name)?.exitCode, null, `${name} has ended by itself`)
    const all = await confirmedIn(client)
    return names.map((name) => all.filter(({ by }) => by === name).length)
  }
  return {
    ordered,
    start(name, library = LIBRARY) {
      const child = fork(PROGRAM, [name, library, ...endpoints], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
      child.on('message', (report: InstanceReport) => {
        if (report.type === 'ordered') ordered.push(report.id)
      })
      children.set(name, child)
    },
    async kill(name) {
      const child = children.get(name)
      children.delete(name)
      if (child === undefined) return
      const gone = new Promise((resolve) => child.once('exit', resolve))
      child.kill('SIGKILL')
      await gone
    },
    async worked(names, orders) {
      const before = await doneBy(names)
      while ((await doneBy(names)).some((done, i) => done < (before[i] ?? 0) + orders)) await pause(100)
    },
    async finish() {
      await Promise.all(Array.from(children.values(), closeInstance))
      await untilDrained(client.queue('shop/mails', codecs.bytes))
      const completed = (await confirmedIn(client)).map(({ id }) => id)
      assertCompletedOnce(ordered, completed)
    },
    close() {
      for (const child of children.values()) child.kill('SIGKILL')
    },
  }
}

/** Resolves when the instance stops placing orders. It keeps confirming them. */
async function closeInstance(child: ChildProcess): Promise<void> {
  const closed = new Promise<void>((resolve) => {
    child.on('message', ({ type }: InstanceReport) => {
      if (type === 'closed') resolve()
    })
  })
  child.send('close')
  await closed
}
