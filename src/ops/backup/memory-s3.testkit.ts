/** An in-memory S3 server, with the faults and quirks of real ones. */
import { concatBytes, EMPTY, failure, SkeinError, text, utf8, latin1 } from '../../platform/base/index.ts'
import { percentDecoded, percentEncoded } from '../../objects/s3/index.ts'
import { xmlOf } from '../../objects/s3/xml.ts'
import type { S3Response } from './s3-errors.ts'
import type { S3Bucket, S3Request } from './s3-requests.ts'

export type Quirks = {
  /** What the server does with `If-None-Match: *`. */
  readonly conditions?: 'known' | 'ignored' | 'refused'
  /** The only host that the server accepts, which names the bucket. Without it, the server ignores the host. */
  readonly virtualHost?: string
  readonly pageSize?: number
  /** A fault hook: if it returns a response, the request is not processed. */
  readonly before?: (request: S3Request, count: number) => S3Response | undefined
  /** Whether to drop the response after the request has taken effect. */
  readonly losesAnswer?: (request: S3Request, count: number) => boolean
  readonly sleep?: () => Promise<void>
}

export const errorOf = (status: number, code: string, message: string = code): S3Response => ({
  status,
  body: xmlOf('Error', [
    ['Code', code],
    ['Message', message],
  ]),
})

const WITH_ETAG: ReadonlyMap<string, string> = new Map([['etag', '"1"']])

export class MemoryS3 {
  readonly files: Map<string, Uint8Array> = new Map()
  readonly requests: S3Request[] = []
  quirks: Quirks

  constructor(habits: Quirks = {}) {
    this.quirks = habits
  }

  readonly send: S3Bucket['send'] = async (request) => {
    const { before, losesAnswer, sleep } = this.quirks
    const count = this.requests.push(request)
    await sleep?.()
    const early = before?.(request, count)
    if (early !== undefined) return early
    const response = this.#answer(request)
    await sleep?.()
    if (losesAnswer?.(request, count) === true) throw new SkeinError(failure('connection-lost', 'no answer'))
    return response
  }

  #answer({ method, path, fields, body }: S3Request): S3Response {
    const { conditions = 'known', virtualHost } = this.quirks
    const [location = '', query] = path.split('?')
    const isVirtual = virtualHost !== undefined && fields.get('host') === virtualHost
    if (virtualHost !== undefined && !isVirtual) return errorOf(403, 'AccessDenied')
    if (query !== undefined && isVirtual !== (location === '/'))
      return isVirtual ? errorOf(404, 'NoSuchKey') : { status: 200, body: xmlOf('ListAllMyBucketsResult', []) }
    if (query !== undefined) return this.#list(new URLSearchParams(query))
    const name = text(percentDecoded(location)).replace(isVirtual ? /^\// : /^\/[^/]*\//, '')
    if (method === 'GET') {
      const found = this.files.get(name)
      return found === undefined ? errorOf(404, 'NoSuchKey') : { status: 200, body: found.slice(), fields: WITH_ETAG }
    }
    if (method === 'DELETE') {
      this.files.delete(name)
      return { status: 204, body: EMPTY }
    }
    if (fields.has('if-none-match') && conditions === 'refused') return errorOf(501, 'NotImplemented')
    if (fields.has('if-none-match') && conditions === 'known' && this.files.has(name))
      return errorOf(412, 'PreconditionFailed')
    this.files.set(name, concatBytes([body]))
    return { status: 200, body: EMPTY, fields: WITH_ETAG }
  }

  #list(query: URLSearchParams): S3Response {
    const after = query.get('continuation-token') ?? query.get('start-after') ?? ''
    const names = Array.from(this.files.keys())
      .filter((name) => name.startsWith(query.get('prefix') ?? '') && name > after)
      .toSorted((a, b) => (a < b ? -1 : 1))
    const page = names.slice(0, Math.min(this.quirks.pageSize ?? 1_000, Number(query.get('max-keys') ?? 1_000)))
    const isEncoded = query.get('encoding-type') === 'url'
    const written = (name: string): string =>
      isEncoded ? percentEncoded(utf8(name)).replaceAll('%20', '+') : latin1(utf8(name))
    return {
      status: 200,
      body: xmlOf('ListBucketResult', [
        ['EncodingType', isEncoded ? 'url' : undefined],
        ['IsTruncated', page.length < names.length],
        ['NextContinuationToken', page.length < names.length ? page.at(-1) : undefined],
        ...page.map(
          (name) =>
            [
              'Contents',
              [
                ['Key', written(name)],
                ['Size', this.files.get(name)?.length],
              ],
            ] as const,
        ),
      ]),
    }
  }
}
