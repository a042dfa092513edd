/**
 * S3 objects used as linearizable registers by all clients. The body derives from the write id in the metadata, so
 * every read can be verified.
 */
import { crc32, equalBytes, utf8 } from '../../platform/base/index.ts'
import type { SendS3 } from './s3-retries.ts'
import type { SimS3Response, SimS3Request } from './s3-client.ts'
import { createRecord, type Record } from './history-recorder.ts'
import type { OperationContext } from './scenario-template.ts'

/** Operations per client on each object. */
const EACH = 12
/** Body sizes. Never empty, because each write needs a distinct ETag. */
const SIZES = [30, 3_000, 70_000] as const
const WRITTEN_BY = 'x-amz-meta-by'

type SeenFile = { readonly by: string; readonly etag: string }

export interface FileRegisters {
  readonly record: Record
  /** Problems found: object reads that returned bytes that were never written. */
  readonly problems: readonly string[]
  /** Performs one random read, put, delete or conditional write of an S3 object. */
  access(turn: OperationContext, ask: SendS3): Promise<void>
}

/** Derives an object's body from the id of the write that stored it. */
export function contentOf(by: string): Uint8Array {
  const sizeBytes = SIZES[crc32(utf8(by)) % SIZES.length] ?? SIZES[0]
  return utf8(`${by} `.repeat(Math.ceil(sizeBytes / by.length)).slice(0, sizeBytes))
}

export function createRegisters(): FileRegisters {
  const record = createRecord()
  const problems: string[] = []
  const newest = new Map<string, SeenFile>()

  const write = (path: string, by: string, fields: SimS3Request['fields'] = {}): SimS3Request => ({
    method: 'PUT',
    path,
    body: contentOf(by),
    fields: { ...fields, [WRITTEN_BY]: by },
  })

  const note = (path: string, by: string, { fields }: SimS3Response): void => {
    const etag = fields.get('etag')
    if (etag !== undefined) newest.set(path, { by, etag })
  }

  const read = async (
    { fraction }: OperationContext,
    path: string,
    ask: SendS3,
  ): Promise<string | null | undefined> => {
    const from = fraction(5) < 0.3 ? Math.floor(fraction(6) * 50) : undefined
    const range = from === undefined ? {} : { range: `bytes=${from}-` }
    const answer = await ask({ method: 'GET', path, fields: range })
    if (answer.status === 404) return null
    // Any other error is inconclusive, for example a range that starts past the end of the object.
    if (answer.status >= 300) return undefined
    const by = answer.fields.get(WRITTEN_BY) ?? ''
    if (!equalBytes(answer.body, contentOf(by).subarray(answer.status === 206 ? from : 0)))
      problems.push(`bytes: ${path} by ${by} was read with other bytes than were written`)
    note(path, by, answer)
    return by
  }

  /** Overwrites the object, or only its metadata, conditional on its last observed ETag. */
  const replaceSeen = async (
    turn: OperationContext,
    path: string,
    { by, etag }: SeenFile,
    ask: SendS3,
  ): Promise<void> => {
    const { id, fraction } = turn
    if (fraction(4) < 0.3) {
      const copy = { 'x-amz-copy-source': `/photos/${path}`, 'x-amz-metadata-directive': 'REPLACE' }
      const fields = { ...copy, 'x-amz-copy-source-if-match': etag, [WRITTEN_BY]: by }
      return void (await ask({ method: 'PUT', path, fields }))
    }
    return record.run({ process: id, key: path, f: 'cas', value: [by, id] }, async () => {
      const answer = await ask(write(path, id, { 'if-match': etag }))
      if (answer.status !== 200) return answer.status === 412 || answer.status === 404 ? false : undefined
      note(path, id, answer)
      return [by, id]
    })
  }

  return {
    record,
    problems,
    async access(turn, ask) {
      const { id, number, fraction } = turn
      const path = `object/${Math.floor(number / EACH)}`
      const invocation = { process: id, key: path }
      const which = fraction(2)
      const seen = newest.get(path)
      if (which < 0.25 && seen !== undefined) return replaceSeen(turn, path, seen, ask)
      if (which < 0.6)
        return record.run({ ...invocation, f: 'read', value: null, isRead: true }, () => read(turn, path, ask))
      if (which < 0.7)
        return record.run({ ...invocation, f: 'delete', value: null }, async () => {
          const { status } = await ask({ method: 'DELETE', path })
          return status === 204 ? null : undefined
        })
      if (which < 0.8)
        return record.run({ ...invocation, f: 'cas', value: [null, id] }, async () => {
          const answer = await ask(write(path, id, { 'if-none-match': '*' }))
          if (answer.status !== 200) return answer.status === 412 ? false : undefined
          note(path, id, answer)
          return [null, id]
        })
      return record.run({ ...invocation, f: 'write', value: id }, async () => {
        const answer = await ask(write(path, id))
        if (answer.status !== 200) return undefined
        note(path, id, answer)
        return id
      })
    },
  }
}
