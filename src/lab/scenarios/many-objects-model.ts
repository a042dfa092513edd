/** Workload that puts, overwrites and deletes many objects, and models the bucket's expected contents. */
import { equalBytes, utf8 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { readXml } from '../../objects/s3/index.ts'
import { type S3Context, sendWithRetries } from './s3-retries.ts'
import type { SimS3Response, SimS3Request } from './s3-client.ts'

/** Name of the application's simulated machine. */
export const APPLICATION = 'application'
/** Size of every object; above this scenario's inline limit, so stored as a blob. */
export const FILE_BYTES = 32
const AT_ONCE = 16
/** Prefix of objects that expire at the first midnight. It sorts last, so the lifecycle scan must page far. */
const EXPIRING_PREFIX = 'passing/'
const PASSING_SHARE = 0.1
/** Number of pages that a bucket listing should span, unless S3's page size limit forces more. */
const PAGES = 20

const RULE: SimS3Request = {
  method: 'PUT',
  path: '?lifecycle',
  body: utf8(
    `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>${EXPIRING_PREFIX}</Prefix></Filter>` +
      '<Expiration><Date>2026-01-02T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>',
  ),
}

export interface BucketModel {
  /** Expected content by object key. An object is absent while being changed. */
  readonly files: ReadonlyMap<string, string>
  readonly answered: number
  fill(count: number): Promise<void>
  /** Overwrites or deletes up to `count` objects. */
  change(count: number): Promise<void>
  /** Removes from the model the objects that the lifecycle rule expires at midnight. */
  passMidnight(): void
  /**
   * Checks the bucket's listings, object contents and counts against the model. `members` are the ids of all servers.
   */
  compare(client: Client, members: readonly bigint[]): Promise<void>
}

export type BucketModelContext = {
  readonly asking: S3Context
  readonly draw: () => number
  readonly problems: Pick<string[], 'push'>
}

/** Processes the items with concurrency `AT_ONCE`. */
async function forEach<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const left = items.values()
  const worker = async (): Promise<void> => {
    for (const item of left) await work(item)
  }
  await Promise.all(Array.from({ length: AT_ONCE }, worker))
}

export function createBucketModel({ asking, draw, problems }: BucketModelContext): BucketModel {
  const files = new Map<string, string>()
  const sleep = async (ms: number): Promise<void> => asking.stage.simulation.sleep(ms)
  let requests = 0

  const ask = async (request: SimS3Request): Promise<SimS3Response> => {
    const number = requests++
    return sendWithRetries(
      asking,
      { id: `${APPLICATION}-${number}`, integer: (_, below) => number % below, sleep },
      request,
    )
  }
  const write = async (request: SimS3Request): Promise<void> => {
    const { status } = await ask(request)
    if (status >= 300) problems.push(`alive: ${request.method} ${request.path} is refused with ${status}`)
  }
  const put = async (path: string): Promise<void> => {
    const content = `content ${requests}`.padEnd(FILE_BYTES, '.')
    await write({ method: 'PUT', path, body: utf8(content) })
    files.set(path, content)
  }

  /** Reports a problem if the listed object keys differ from the model's. */
  const expectAll = (who: string, names: readonly string[]): void => {
    const wanted = Array.from(files.keys()).sort()
    const at = wanted.findIndex((name, i) => name !== names[i])
    if (at < 0 && names.length === wanted.length) return
    const first = at < 0 ? `${names[wanted.length]} is too much` : `${wanted[at]} is not in its place`
    problems.push(`listing: ${who} names ${names.length} of ${wanted.length} objects, and ${first}`)
  }

  return {
    files,
    get answered() {
      return requests
    },
    async fill(count) {
      await write(RULE)
      const names = Array.from(
        { length: count },
        (_, i) => `${i < count * PASSING_SHARE ? EXPIRING_PREFIX : 'kept/'}${i}`,
      )
      await forEach(names, put)
    },
    async change(count) {
      const names = Array.from(files.keys()).filter((name) => !name.startsWith(EXPIRING_PREFIX))
      const chosen = new Set(Array.from({ length: count }, () => names[Math.floor(draw() * names.length)] ?? ''))
      await forEach(Array.from(chosen), async (path) => {
        files.delete(path)
        await (draw() < 0.5 ? put(path) : write({ method: 'DELETE', path }))
      })
    },
    passMidnight() {
      for (const name of files.keys()) if (name.startsWith(EXPIRING_PREFIX)) files.delete(name)
    },
    async compare(client, members) {
      expectAll('the listing', await list(ask, Math.ceil(files.size / PAGES)))
      const endangered = await client.buckets.check({ without: members, limit: 2 * files.size })
      expectAll(
        'a check without any server',
        endangered.files.map(({ key }) => key),
      )
      const [bucket] = await client.buckets.list()
      if (bucket?.counts?.objects !== files.size)
        problems.push(`listing: the bucket has ${files.size} objects, but reports ${bucket?.counts?.objects}`)
      await forEach(Array.from(files), async ([path, content]) => {
        const { status, body } = await ask({ method: 'GET', path })
        if (!equalBytes(body, utf8(content)))
          problems.push(`bytes: ${path} answers ${status}, and not with its content`)
      })
    },
  }
}

async function list(ask: (request: SimS3Request) => Promise<SimS3Response>, most: number): Promise<readonly string[]> {
  const names: string[] = []
  for (let more = ''; ;) {
    const xml = readXml((await ask({ method: 'GET', path: `?list-type=2&max-keys=${most}${more}` })).body)
    const elements = xml.ok ? xml.value.children : []
    for (const { name, children } of elements)
      if (name === 'Contents') names.push(children.find((one) => one.name === 'Key')?.text ?? '')
    const token = elements.find(({ name }) => name === 'NextContinuationToken')?.text
    if (token === undefined) return names
    more = `&continuation-token=${encodeURIComponent(token)}`
  }
}
