/** Writes and reads objects while servers restart, and verifies every byte. */
import assert from 'node:assert/strict'
import { pause } from './processes.testkit.ts'
import type { S3Client } from './s3.testkit.ts'

/** The smallest objects are stored inline, and the others in chunks. The largest has two chunks. */
const SIZES = [1_000, 100_000, 700_000, 9_000_000] as const
const LARGEST_EVERY = 40

export interface ObjectsLoad {
  readonly counts: { written: number; read: number; refused: number }
  stop(): Promise<void>
  /** Reads every written object through each server, retrying until the server responds. */
  readAll(): Promise<void>
}

/** Returns content that is unique to this name. */
function contentOf(name: string): Buffer {
  const at = Number(name)
  const size = at % LARGEST_EVERY === 0 ? 3 : at % 3
  return Buffer.alloc(SIZES[size] ?? 0, `${name} `)
}

export function startObjectsLoad(s3: S3Client, bucket: string, endpoints: readonly string[]): ObjectsLoad {
  const counts = { written: 0, read: 0, refused: 0 }
  const names: string[] = []
  let next = 0
  const state: { isOver: boolean; failed?: unknown } = { isOver: false }

  /** Returns whether the object was read. A stopping server may fail the request, but must never return wrong data. */
  const read = async (name: string, endpoint: string): Promise<boolean> => {
    const answer = await s3('GET', `/${bucket}/${name}`, { endpoint }).catch(() => undefined)
    if (answer === undefined || answer.status >= 500) return false
    assert.equal(answer.status, 200, `${name} at ${endpoint}: ${answer.body.slice(0, 200)}`)
    assert.ok(answer.bytes.equals(contentOf(name)), `${name} at ${endpoint} came back with other bytes`)
    return true
  }
  const endpointFor = (at: number): string => endpoints[at % endpoints.length] ?? ''
  const work = async (): Promise<void> => {
    while (!state.isOver && state.failed === undefined) {
      const at = next++
      const name = String(at)
      const sent = { endpoint: endpointFor(at), body: contentOf(name) }
      const answer = await s3('PUT', `/${bucket}/${name}`, sent).catch(() => undefined)
      if (answer?.status === 200) {
        names.push(name)
        counts.written++
      } else {
        assert.ok(answer === undefined || answer.status >= 500, `PUT ${name}: ${answer?.status} ${answer?.body}`)
        counts.refused++
        await pause(50)
      }
      const known = names[(at * 7_919) % Math.max(1, names.length)]
      if (known !== undefined && (await read(known, endpointFor(at + 1)))) counts.read++
    }
  }
  const workers = [work(), work()].map((one) => one.catch((error: unknown) => void (state.failed ??= error)))

  return {
    counts,
    async stop() {
      state.isOver = true
      await Promise.all(workers)
      if (state.failed !== undefined) throw state.failed
    },
    async readAll() {
      for (const endpoint of endpoints) for (const name of names) while (!(await read(name, endpoint))) await pause(50)
    },
  }
}
