/**
 * Checks each row of a file by itself, and copies it to a temporary file. So an import writes exactly what it has
 * checked, even if the source is a pipe or changes meanwhile, and holds few records in memory.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { checkedId, checkedName, STAMP, type AnyRecord, type TableDeclaration } from '../../../client/index.ts'
import { atLine, quoted, refuseLine, type SourceRow } from './rows.ts'
import { linesOf } from './text-lines.ts'

export type SpooledRow = {
  /** From 0. */
  readonly index: number
  readonly line: number
  readonly tenant: string | undefined
  readonly id: string
  readonly fields: AnyRecord
}

export type Spool = {
  readonly count: number
  /** Each call reads them again. */
  batches(): AsyncIterable<readonly SpooledRow[]>
}

export type SpoolTarget = { readonly declaration: TableDeclaration; readonly tenant: string | undefined }

type SpoolEntry = readonly [line: number, tenant: string | null, id: string | null, fields: AnyRecord]

/** The checks keep each id and unique value in memory. */
const MAX_RECORDS = 5_000_000
/** A request's 1.5 MiB, without the key and the guards. */
const MAX_RECORD_BYTES = 1_572_864 - 8_192
const BATCH = { records: 1_000, length: 1_048_576 } as const
const DIGEST_LENGTH = 16

export async function spoolRows(
  rows: AsyncIterable<SourceRow> | Iterable<SourceRow>,
  target: SpoolTarget,
  path: string,
): Promise<Spool> {
  const hash = createHash('sha256')
  let count = 0
  async function* pieces(): AsyncGenerator<string> {
    const linesByKey = new Map<string, number>()
    let piece = ''
    for await (const row of rows) {
      const [line, tenant, id, fields] = entryOf(row, target)
      if (++count > MAX_RECORDS) refuseLine(line, `a file has at most ${MAX_RECORDS} records`, 'Split the file.')
      if (id !== null) {
        const key = JSON.stringify([tenant, id])
        const earlier = linesByKey.get(key)
        if (earlier !== undefined) refuseLine(line, `line ${earlier} has the id ${quoted(id)} too`)
        linesByKey.set(key, line)
      }
      const json = JSON.stringify(fields)
      if (Buffer.byteLength(json) > MAX_RECORD_BYTES) refuseLine(line, `a record has at most ${MAX_RECORD_BYTES} bytes`)
      const entry = `${JSON.stringify(tenant)},${JSON.stringify(id)},${json}]\n`
      if (id === null) hash.update(entry)
      piece += `[${line},${entry}`
      if (piece.length < BATCH.length) continue
      yield piece
      piece = ''
    }
    yield piece
  }
  await writeFile(path, pieces(), { mode: 0o600 })
  const digest = hash.digest('hex').slice(0, DIGEST_LENGTH)
  return { count, batches: () => batchesOf(path, digest) }
}

function entryOf({ line, record }: SourceRow, { declaration, tenant }: SpoolTarget): SpoolEntry {
  const { id: givenId, ...withTenant } = record
  if (Object.hasOwn(record, STAMP)) refuseLine(line, `the field ${STAMP} is reserved for migrations`)
  const id = givenId === undefined ? null : atLine(line, () => checkedId(givenId))
  if (!declaration.perTenant) return [line, null, id, withTenant]
  const { tenant: named = tenant, ...fields } = withTenant
  if (named === undefined)
    refuseLine(line, `it names no tenant, and ${declaration.name} has tenants`, 'Add the field tenant, or --tenant.')
  atLine(line, () => checkedName('a tenant', named))
  if (tenant !== undefined && named !== tenant)
    refuseLine(line, `its tenant is ${quoted(named as string)}, not ${quoted(tenant)}`, 'Leave out --tenant.')
  return [line, named as string, id, fields]
}

/** A row without an id gets one from all such rows and its place among them, so that a second run finds it stored. */
async function* batchesOf(path: string, digest: string): AsyncGenerator<readonly SpooledRow[]> {
  let [index, drawn] = [0, 0]
  const drawId = (): string => `${digest}-${String(++drawn).padStart(String(MAX_RECORDS).length, '0')}`
  for await (const lines of linesOf(createReadStream(path, { encoding: 'utf8', highWaterMark: BATCH.length }))) {
    const entries = lines.filter((text) => text !== '')
    for (let at = 0; at < entries.length; at += BATCH.records) {
      yield entries.slice(at, at + BATCH.records).map((text) => {
        const [line, tenant, id, fields] = JSON.parse(text) as SpoolEntry
        return { index: index++, line, tenant: tenant ?? undefined, id: id ?? drawId(), fields }
      })
    }
  }
}
