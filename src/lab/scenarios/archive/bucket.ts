/**
 * A simulated S3 server below the real client. Its requests may be refused, throttled, go unanswered, hang, get a stale
 * 404, or take effect after their caller has died.
 */
import { percentDecoded } from '../../../objects/s3/index.ts'
import type { ArchiveTarget } from '../../../ops/archive/index.ts'
import { openBucket, withDeadlines, type S3Request, type S3Response } from '../../../ops/backup/index.ts'
import { EMPTY, failure, SkeinError, text, utf8 } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Simulation } from '../../sim/simulation.ts'

const ONE_WAY_MS = { least: 3, most: 40 } as const
const LATE_MS = { least: 100, most: 900 } as const
const FAILURES = ['refused', 'throttled', 'unanswered', 'late', 'hangs', 'stale'] as const
const PREFIX = 'store/'
const PAGE_KEYS = 1_000
const FIELDS: ReadonlyMap<string, string> = new Map([['x-amz-request-id', '1']])
/** The files that a reader has found in a listing or a record, so that it can tell a stale 404 from a true one. */
const CONTENT = /\/(?:images|pieces|chunks)\//

export type Method = 'get' | 'put' | 'list' | 'delete'
export type Fate = (typeof FAILURES)[number] | 'answered'
export type Upload = { readonly bytes: Uint8Array; readonly machine: string }

type BucketCall = {
  readonly method: Method
  readonly name: string
  readonly machine: string
  readonly request: S3Request
}

const problem = (status: number, code: string): S3Response => ({
  status,
  fields: FIELDS,
  body: utf8(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`),
})
const success = (body: Uint8Array = EMPTY): S3Response => ({ status: 200, fields: FIELDS, body })

export class SimBucket {
  readonly files: Map<string, Uint8Array> = new Map()
  /** Everything that was ever stored, also what is pruned. */
  readonly uploads: Map<string, Upload> = new Map()
  readonly requests: Record<Method, number> = { get: 0, put: 0, list: 0, delete: 0 }
  isDown: boolean = false
  /** One request in this many fails. 0 for none. */
  failureOdds: number = 0
  /** If set, the target passes for a directory on this device. */
  device: number | undefined
  /** Delays a request by the result, or chooses its fate. */
  intercept: ((method: Method, name: string, machine: string) => number | 'refuse' | Fate | undefined) | undefined
  readonly #simulation: Simulation
  readonly #hasConditionalWrites: boolean
  #draws = 0

  constructor(simulation: Simulation, hasConditionalWrites: boolean = true) {
    this.#simulation = simulation
    this.#hasConditionalWrites = hasConditionalWrites
  }

  open(world: World, machine: string, isSingleWriter: boolean): ArchiveTarget {
    const backend = openBucket({
      world,
      host: 'provider',
      bucket: 'bucket',
      prefix: PREFIX,
      signer: { id: machine, secret: 'secret' },
      createIfAbsent: 'native',
      retryForMs: 0,
      send: async (request, signal) => this.#send(world, callOf(request, machine), signal),
    })
    const mount = this.device !== undefined && { device: async () => this.device ?? 0 }
    const target = withDeadlines(world, { ...backend, ...mount })
    return { location: 's3://bucket/store', target, cipher: undefined, isSingleWriter, platformDeployment: 'shop' }
  }

  /** Flips one bit of a stored file. */
  flip(name: string, at: number): void {
    const bytes = this.files.get(name)?.slice() ?? EMPTY
    bytes[at % bytes.length] = (bytes[at % bytes.length] ?? 0) ^ 1
    this.files.set(name, bytes)
  }

  #below(limit: number): number {
    return this.#simulation.draws('archive', 'bucket').integer(this.#draws++, limit)
  }

  #between({ least, most }: { readonly least: number; readonly most: number }): number {
    return least + this.#below(most - least)
  }

  #fateOf({ method, name }: BucketCall, chosen: number | 'refuse' | Fate | undefined): Fate {
    if (this.isDown || chosen === 'refuse') return 'refused'
    if (typeof chosen === 'string') return chosen
    if (this.failureOdds === 0 || this.#below(this.failureOdds) > 0) return 'answered'
    const fate = FAILURES[this.#below(FAILURES.length)] as Fate
    return fate === 'stale' && (method !== 'get' || !CONTENT.test(name)) ? 'throttled' : fate
  }

  async #send({ clock }: Pick<World, 'clock'>, call: BucketCall, signal: AbortSignal): Promise<S3Response> {
    const simulation = this.#simulation
    this.requests[call.method]++
    const chosen = this.intercept?.(call.method, call.name, call.machine)
    const fate = this.#fateOf(call, chosen)
    const thereMs = this.#between(ONE_WAY_MS) + (typeof chosen === 'number' ? chosen : 0)
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new SkeinError(failure('unreachable', `the request was ${fate}`)))
      let effect: S3Response | undefined
      const takeEffect = (): S3Response => (effect ??= this.#answer(call))
      const effectMs = fate === 'late' ? thereMs + this.#between(LATE_MS) : thereMs
      const hasEffect = fate === 'hangs' ? this.#below(2) === 0 : ['answered', 'unanswered', 'late'].includes(fate)
      if (hasEffect) simulation.at(simulation.nowMs + effectMs, () => void takeEffect())
      signal.addEventListener('abort', fail)
      if (fate === 'hangs') return
      // The caller's own timer, which a crash cancels, a pause delays, and a leap of its clock fires early.
      clock.setTimer(thereMs + this.#between(ONE_WAY_MS), () => {
        if (fate === 'answered') resolve(takeEffect())
        else if (fate === 'throttled') resolve(problem(503, 'SlowDown'))
        else if (fate === 'stale') resolve(problem(404, 'NoSuchKey'))
        else fail()
      })
    })
  }

  #answer({ method, name, machine, request }: BucketCall): S3Response {
    const { files } = this
    if (method === 'list') return this.#list(name, queryOf(request))
    if (method === 'get') return files.has(name) ? success(files.get(name)?.slice()) : problem(404, 'NoSuchKey')
    if (method === 'delete') {
      files.delete(name)
      return success()
    }
    if (request.fields.has('if-none-match') && this.#hasConditionalWrites && files.has(name))
      return problem(412, 'PreconditionFailed')
    // A stalled server may write a pruned record's number again. That is before the oldest image, and no part of the chain.
    const isStray = name.includes('/log/') && this.uploads.has(name) && !files.has(name)
    files.set(name, request.body)
    if (!name.startsWith('skein-probe') && !isStray) this.uploads.set(name, { bytes: request.body, machine })
    return success()
  }

  #list(prefix: string, query: URLSearchParams): S3Response {
    const after = (query.get('continuation-token') ?? query.get('start-after') ?? PREFIX).slice(PREFIX.length)
    const names = [...this.files.keys()].filter((name) => name.startsWith(prefix) && name > after).toSorted()
    const page = names.slice(0, Number(query.get('max-keys') ?? PAGE_KEYS))
    const isTruncated = page.length < names.length
    const next = isTruncated ? `<NextContinuationToken>${PREFIX}${page.at(-1)}</NextContinuationToken>` : ''
    const contents = page.map(
      (name) => `<Contents><Key>${PREFIX}${name}</Key><Size>${this.files.get(name)?.length}</Size></Contents>`,
    )
    const truncation = `<IsTruncated>${isTruncated}</IsTruncated>${next}`
    return success(utf8(`<ListBucketResult>${truncation}${contents.join('')}</ListBucketResult>`))
  }
}

const queryOf = ({ path }: S3Request): URLSearchParams => new URLSearchParams(path.split('?')[1])

function callOf(given: S3Request, machine: string): BucketCall {
  const request = { ...given, body: given.body.slice() }
  if (request.path.includes('?'))
    return { method: 'list', name: (queryOf(request).get('prefix') ?? '').slice(PREFIX.length), machine, request }
  const name = text(percentDecoded(request.path)).slice(`/bucket/${PREFIX}`.length)
  return { method: request.method.toLowerCase() as Method, name, machine, request }
}
