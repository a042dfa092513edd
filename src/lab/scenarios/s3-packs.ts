/**
 * Objects for the packer and the sweep: small, and long-lived enough to be packed. Each has one writer, which overwrites,
 * copies and deletes it, and must always read its last acknowledged content (`packed-content`).
 */
import type { ServerOptions } from '../../cluster/member/index.ts'
import { crc32, equalBytes, text, utf8 } from '../../platform/base/index.ts'
import { BUCKET, nameOf, type SendS3 } from './s3-retries.ts'
import type { OperationContext } from './scenario-template.ts'

type Tuning = NonNullable<NonNullable<ServerOptions['tuning']>['files']>

/** Packs of three or four objects from the start, and several sweeps in a run. Pages are short, so that scans are long. */
export const TINY_PACKS: Tuning = { packFromBytes: 0, packBytes: 3_000, sweepMs: 1_000, pageRecords: 8 }

const OBJECTS_PER_CLIENT = 10
const WRITES_PER_TURN = 3
const MIN_BYTES = 513
const MAX_BYTES = 1_000

export interface PackedObjects {
  readonly problems: readonly string[]
  /** The acknowledged writes after the first of their turn. A run counts each turn as one answer. */
  extraWrites(): number
  access(turn: OperationContext, ask: SendS3): Promise<void>
  verifyAll(ask: SendS3): Promise<void>
}

function bodyOf(id: string): Uint8Array {
  const sizeBytes = MIN_BYTES + (crc32(utf8(id)) % (MAX_BYTES - MIN_BYTES))
  return utf8(`${id} `.repeat(sizeBytes).slice(0, sizeBytes))
}

export function createPackedObjects(): PackedObjects {
  /** The content of each object, or undefined after its deletion. */
  const contents = new Map<string, Uint8Array | undefined>()
  /** Objects with a write of unknown outcome, which may still take effect. */
  const uncertain = new Set<string>()
  const problems: string[] = []
  let extraWrites = 0

  const verify = async (path: string, ask: SendS3): Promise<void> => {
    const expected = contents.get(path)
    const { status, body } = await ask({ method: 'GET', path })
    // A server with a wrong clock rejects the signature.
    if (status === 403 || uncertain.has(path)) return
    if (expected === undefined ? status === 404 : status === 200 && equalBytes(body, expected)) return
    const [found, wanted] = [body, expected].map((bytes) => bytes && text(bytes.subarray(0, 24)))
    problems.push(`packed-content: ${path} answers ${status} with ${found}, instead of ${wanted ?? 'being gone'}`)
  }

  const change = async (turn: OperationContext, step: number, ask: SendS3): Promise<void> => {
    const pathOf = (item: number): string => `small/${nameOf(turn)}/${turn.integer(item, OBJECTS_PER_CLIENT)}`
    const [path, source] = [pathOf(10 + step), pathOf(15 + step)]
    const id = `${turn.id}.${step}`
    const which = turn.fraction(20 + step)
    const isCopy = which < 0.2 && source !== path && !uncertain.has(source) && contents.get(source) !== undefined
    const content = isCopy ? contents.get(source) : which > 0.8 ? undefined : bodyOf(id)
    const fields = { 'amz-sdk-invocation-id': id, ...(isCopy && { 'x-amz-copy-source': `/${BUCKET}/${source}` }) }
    const body = isCopy || content === undefined ? {} : { body: content }
    if (uncertain.has(path)) return
    await verify(path, ask)
    uncertain.add(path)
    const { status } = await ask({ method: content === undefined ? 'DELETE' : 'PUT', path, fields, ...body })
    if (status < 300) contents.set(path, content)
    if (status < 300 && step > 0) extraWrites++
    if (status < 300 || status === 403) uncertain.delete(path)
  }

  return {
    problems,
    extraWrites: () => extraWrites,
    async access(turn, ask) {
      for (let step = 0; step < WRITES_PER_TURN; step++) await change(turn, step, ask)
    },
    async verifyAll(ask) {
      for (const path of contents.keys()) await verify(path, ask)
    },
  }
}
