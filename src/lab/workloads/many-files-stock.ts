/** An application with very many files. It stores, replaces and deletes them, and knows what the bucket must have. */
import { equalBytes, utf8 } from '../../base/index.ts'
import type { Client } from '../../client/index.ts'
import { readXml } from '../../s3/index.ts'
import { type Asking, askSurely } from './files-asking.ts'
import type { FilesAnswer, FilesRequest } from './files-client.ts'

/** The machine of the application. */
export const APPLICATION = 'application'
/** Every file has this size, and servers take it for large. */
export const FILE_BYTES = 32
const AT_ONCE = 16
/** A rule ends these files at the first midnight. They sort behind all others, so the rule has to read far. */
const PASSING = 'passing/'
const PASSING_SHARE = 0.1
/** A listing has about so many pages, unless S3 allows no pages that are long enough. */
const PAGES = 20

const RULE: FilesRequest = {
  method: 'PUT',
  path: '?lifecycle',
  body: utf8(
    `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>${PASSING}</Prefix></Filter>` +
      '<Expiration><Date>2026-01-02T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>',
  ),
}

export interface Stock {
  /** The content of each file by its name. A file is left out while it is being changed. */
  readonly files: ReadonlyMap<string, string>
  readonly answered: number
  fill(count: number): Promise<void>
  /** Replaces or deletes so many files. */
  change(count: number): Promise<void>
  /** From now on the files that the rule covers need not be there. */
  passMidnight(): void
  /** Compares what servers list, return and count with what there must be. `members` are the ids of all servers. */
  compare(client: Client, members: readonly bigint[]): Promise<void>
}

export type StockContext = {
  readonly asking: Asking
  readonly draw: () => number
  readonly problems: Pick<string[], 'push'>
}

/** Works on all items, some at a time. */
async function forEach<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const left = items.values()
  const worker = async (): Promise<void> => {
    for (const item of left) await work(item)
  }
  await Promise.all(Array.from({ length: AT_ONCE }, worker))
}

export function createStock({ asking, draw, problems }: StockContext): Stock {
  const files = new Map<string, string>()
  const sleep = async (ms: number): Promise<void> => asking.stage.simulation.sleep(ms)
  let requests = 0

  const ask = async (request: FilesRequest): Promise<FilesAnswer> => {
    const number = requests++
    return askSurely(asking, { id: `${APPLICATION}-${number}`, integer: (_, below) => number % below, sleep }, request)
  }
  const write = async (request: FilesRequest): Promise<void> => {
    const { status } = await ask(request)
    if (status >= 300) problems.push(`alive: ${request.method} ${request.path} is refused with ${status}`)
  }
  const put = async (path: string): Promise<void> => {
    const content = `content ${requests}`.padEnd(FILE_BYTES, '.')
    await write({ method: 'PUT', path, body: utf8(content) })
    files.set(path, content)
  }

  /** Says how these names differ from those that there must be. */
  const expectAll = (who: string, names: readonly string[]): void => {
    const wanted = Array.from(files.keys()).sort()
    const at = wanted.findIndex((name, i) => name !== names[i])
    if (at < 0 && names.length === wanted.length) return
    const first = at < 0 ? `${names[wanted.length]} is too much` : `${wanted[at]} is not in its place`
    problems.push(`counted: ${who} names ${names.length} of ${wanted.length} files, and ${first}`)
  }

  return {
    files,
    get answered() {
      return requests
    },
    async fill(count) {
      await write(RULE)
      const names = Array.from({ length: count }, (_, i) => `${i < count * PASSING_SHARE ? PASSING : 'kept/'}${i}`)
      await forEach(names, put)
    },
    async change(count) {
      const names = Array.from(files.keys()).filter((name) => !name.startsWith(PASSING))
      const chosen = new Set(Array.from({ length: count }, () => names[Math.floor(draw() * names.length)] ?? ''))
      await forEach(Array.from(chosen), async (path) => {
        files.delete(path)
        await (draw() < 0.5 ? put(path) : write({ method: 'DELETE', path }))
      })
    },
    passMidnight() {
      for (const name of files.keys()) if (name.startsWith(PASSING)) files.delete(name)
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
        problems.push(`counted: the bucket has ${files.size} files, and says ${bucket?.counts?.objects}`)
      await forEach(Array.from(files), async ([path, content]) => {
        const { status, body } = await ask({ method: 'GET', path })
        if (!equalBytes(body, utf8(content)))
          problems.push(`bytes: ${path} answers ${status}, and not with its content`)
      })
    },
  }
}

async function list(ask: (request: FilesRequest) => Promise<FilesAnswer>, most: number): Promise<readonly string[]> {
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
