/** `skein bucket ls`, `get`, `put` and `rm`: basic object operations without an S3 client. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { rename, stat } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { basename, dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { formatSize } from '../../ops/health/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { readListPage, type ListPage } from '../../objects/s3/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import { paint, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { temporaryAt, temporaryDirectory, type Temporary } from '../../ops/node/index.ts'
import { bytesOf, errorOfResponse, requestWithRetry, TransientError, type Servers } from './s3-request.ts'
import { putFile } from './bucket-copy.ts'

const SIZE_WIDTH = 10
const DATE_WIDTH = 20
const DELETE_CONCURRENCY = 8
/** This many deletes in a row without a response mean an outage, rather than a fault of single objects. */
const MAX_UNANSWERED_DELETES = 2 * DELETE_CONCURRENCY
const STANDARD = '-'

type ObjectPath = { readonly bucket: string; readonly key: string }

/** Splits `BUCKET/KEY`. The key is empty if only a bucket is named. */
export function parseObjectPath(text: string): ObjectPath {
  const slash = text.indexOf('/')
  return slash === -1 ? { bucket: text, key: '' } : { bucket: text.slice(0, slash), key: text.slice(slash + 1) }
}

/** Parses `BUCKET/KEY`, and throws a usage error if it names a bucket or a folder. */
function fileIn(text: string): ObjectPath {
  const place = parseObjectPath(text)
  if (place.key === '' || place.key.endsWith('/')) usage(`${JSON.stringify(text)} names no object: write BUCKET/KEY`)
  return place
}

/** Yields the ListObjectsV2 pages for a prefix. `byFolder` sets the delimiter `/`. */
async function* pagesOf(servers: Servers, { bucket, key }: ObjectPath, byFolder: boolean): AsyncGenerator<ListPage> {
  let next: string | undefined
  do {
    const query = new Map([
      ...(next === undefined ? [] : [['continuation-token', next] as const]),
      ...(byFolder ? [['delimiter', '/'] as const] : []),
      ['encoding-type', 'url'],
      ['list-type', '2'],
      ['prefix', key],
    ])
    const body = await requestWithRetry(servers, () => ({ method: 'GET', place: bucket, query }), whole)
    const page = readListPage(body)
    if (!page.ok) throw new SkeinError(page.error)
    yield page.value
    next = page.value.next
  } while (next !== undefined)
}

async function whole(answer: IncomingMessage): Promise<Uint8Array> {
  if (answer.statusCode !== 200) throw await errorOfResponse(answer)
  return bytesOf(answer)
}

/**
 * `skein bucket ls`: lists one folder, or all below it with `isDeep`. Prints names as `bucket get` and `rm` accept
 * them.
 */
export async function listObjects(servers: Servers, text: string, isDeep: boolean, output: Output): Promise<number> {
  const place = parseObjectPath(text)
  let found = 0
  const show = async (from: ObjectPath): Promise<void> => {
    for await (const { files, folders, next } of pagesOf(servers, from, !isDeep)) {
      // If the prefix matches exactly one folder, list that folder: its name may be given without the trailing slash.
      const inner = `${from.key}/`
      const isFolder = from.key !== '' && files.length === 0 && folders.length === 1 && folders[0] === inner
      if (found === 0 && isFolder && next === undefined) return show({ bucket: place.bucket, key: inner })
      if (found === 0 && !output.json && files.length + folders.length > 0)
        output.print(paint(output, 'dim', lineOf('CHANGED', 'SIZE', 'NAME')))
      found += files.length + folders.length
      for (const folder of folders) {
        if (output.json) output.object({ folder })
        else output.print(lineOf('', '', inOneLine(`${place.bucket}/${folder}`)))
      }
      for (const { key, sizeBytes, modified } of files) {
        const modifiedMs = Date.parse(modified)
        if (output.json) output.object({ key, sizeBytes, modifiedMs })
        else output.print(lineOf(dateOf(modifiedMs), formatSize(sizeBytes), inOneLine(`${place.bucket}/${key}`)))
      }
    }
  }
  await show(place)
  if (found === 0 && place.key !== '') refuse('not-found', `there is nothing in ${inOneLine(text)}`, seeAll(place))
  return EXIT.ok
}

const lineOf = (date: string, size: string, name: string): string =>
  `${date.padEnd(DATE_WIDTH)}  ${size.padStart(SIZE_WIDTH)}  ${name}`
const dateOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
const seeAll = ({ bucket }: ObjectPath): string => `See what is there: ${commandName()} bucket ls ${inOneLine(bucket)}`

/** Thrown for a missing S3 object, which has its own exit code so that scripts can detect it. */
class ObjectNotFound extends SkeinError {}

/** Maps a missing object to `EXIT.notFound`, as `skein get` does for a missing key. */
function unlessMissing(work: Promise<number>, output: Output): Promise<number> {
  return work.catch((error: unknown) => {
    if (!(error instanceof ObjectNotFound)) throw error
    output.progress(`skein: ${error.message}`)
    return EXIT.notFound
  })
}

/** Downloads an object. `to` is a path, a directory, `-` for stdout, or empty for the object's base name. */
export const getObject = (servers: Servers, text: string, to: string, output: Output): Promise<number> =>
  unlessMissing(saveFile(servers, text, to, output), output)

async function saveFile(servers: Servers, text: string, to: string, output: Output): Promise<number> {
  const place = fileIn(text)
  if (to === STANDARD) {
    await receive(servers, text, async (part) => {
      if (!process.stdout.write(part)) await once(process.stdout, 'drain')
    })
    return EXIT.ok
  }
  const path = await pathFor(to, basename(place.key))
  const { path: half, remove } = temporaryAt(join(dirname(path), `.${basename(path)}.${process.pid}.part`))
  const file = createWriteStream(half, { flags: 'wx' })
  // Without an `error` listener, a full disk would crash the process.
  const failed = once(file, 'error').then(([error]) => Promise.reject(error as Error))
  failed.catch(() => {})
  try {
    const sizeBytes = await receive(servers, text, async (part) => {
      if (!file.write(part)) await Promise.race([once(file, 'drain'), failed])
    })
    await Promise.race([new Promise<void>((done) => void file.end(done)), failed])
    await rename(half, path)
    if (output.json) output.object({ event: 'saved', path, sizeBytes })
    else output.print(`${inOneLine(path)} has ${formatSize(sizeBytes)}.`)
    return EXIT.ok
  } catch (error) {
    file.destroy()
    throw error
  } finally {
    remove()
  }
}

/** Chooses the local path of a download. If the user named no path, an existing file is never overwritten. */
async function pathFor(to: string, name: string): Promise<string> {
  const found = await stat(to === '' ? name : to).catch(() => undefined)
  if (to !== '') return found?.isDirectory() === true ? join(to, name) : to
  if (found !== undefined) refuse('already-exists', `${inOneLine(name)} already exists`, 'Give a destination path.')
  return name
}

/** Streams an object to `write` and returns its size. After a failure it resumes with `Range` and `If-Match`. */
async function receive(servers: Servers, place: string, write: (part: Uint8Array) => Promise<void>): Promise<number> {
  let at = 0
  let etag = ''
  const md5 = createHash('md5')
  const rest = (): ReadonlyMap<string, string> =>
    at === 0
      ? new Map()
      : new Map([
          ['range', `bytes=${at}-`],
          ['if-match', etag],
        ])
  const take = async (answer: IncomingMessage): Promise<void> => {
    const { statusCode, headers } = answer
    if (statusCode === 412)
      refuse('invalid-request', `${inOneLine(place)} was changed while it was read`, 'Read it again.')
    if (statusCode === 404) throw new ObjectNotFound(failure('not-found', `there is no ${inOneLine(place)}`))
    if (statusCode !== (at === 0 ? 200 : 206)) throw await errorOfResponse(answer)
    etag = headers.etag ?? ''
    const end = at + Number(headers['content-length'])
    const parts = answer[Symbol.asyncIterator]()
    for (;;) {
      const next = await parts.next().catch((error: Error) => {
        throw new TransientError(`the download was interrupted: ${error.message}`)
      })
      if (next.done === true) break
      const part = next.value as Buffer
      md5.update(part)
      await write(part)
      at += part.length
    }
    if (at < end) throw new TransientError('the download was interrupted')
  }
  await requestWithRetry(servers, () => ({ method: 'GET', place, fields: rest() }), take)
  // The ETag of a multipart upload is not the content's MD5, so it cannot be verified.
  if (/^"[0-9a-f]{32}"$/.test(etag) && etag !== `"${md5.digest('hex')}"`)
    throw new SkeinError(failure('connection-lost', `${inOneLine(place)} was corrupted in transit`))
  return at
}

/** Uploads a local file, or stdin for `-`. */
export async function putObject(servers: Servers, from: string, text: string, output: Output): Promise<number> {
  const { bucket, key } = parseObjectPath(text)
  const isFolder = key === '' || key.endsWith('/')
  if (isFolder && from === STANDARD) usage(`${JSON.stringify(text)} names no object: write BUCKET/KEY`)
  const place = isFolder ? `${bucket}/${key}${basename(from)}` : text
  const { path, remove } = from === STANDARD ? await savedInput() : { path: from, remove: () => {} }
  try {
    const stored = await putFile({ path: Buffer.from(path) }, { name: place, place }, servers)
    if (typeof stored !== 'number')
      return refuse('invalid-request', `${inOneLine(from)} was not stored: ${stored.reason}`)
    if (output.json) output.object({ event: 'stored', place, sizeBytes: stored })
    else output.print(`${inOneLine(place)} has ${formatSize(stored)}.`)
    return EXIT.ok
  } finally {
    remove()
  }
}

/** Spools stdin to a temporary file, because PutObject needs a `Content-Length`. */
async function savedInput(): Promise<Temporary> {
  const { path: folder, remove } = temporaryDirectory('skein-put-')
  const path = join(folder, 'input')
  try {
    await pipeline(process.stdin, createWriteStream(path, { mode: 0o600 }))
  } catch (error) {
    remove()
    throw error
  }
  return { path, remove }
}

type FailedDelete = { readonly key: string; readonly error: SkeinError }
type Removal = { removed: number; readonly failed: FailedDelete[] }

/** Deletes one object, or with `isDeep` everything in a folder or bucket. One that fails does not stop the others. */
export async function removeObjects(servers: Servers, text: string, isDeep: boolean, output: Output): Promise<number> {
  const place = isDeep ? parseObjectPath(text) : fileIn(text)
  const { bucket, key } = place
  // Append a slash, or the prefix would also match sibling keys that start with the folder's name.
  const start = key === '' || key.endsWith('/') || !isDeep ? key : `${key}/`
  const removal: Removal = { removed: 0, failed: [] }
  try {
    for await (const { files } of pagesOf(servers, { bucket, key: start }, !isDeep)) {
      const names = files.map((one) => one.key).filter((name) => isDeep || name === key)
      await removeEach(servers, bucket, names, removal)
      // A user who may delete nothing gets an error, not a list of all objects.
      const [first] = removal.failed
      const isDenied = removal.removed === 0 && removal.failed.every(({ error }) => error.code === 'permission-denied')
      if (first !== undefined && (isDenied || !isDeep)) throw first.error
      if (!isDeep) break
    }
  } catch (error) {
    if (removal.removed > 0) reportRemoval(text, isDeep, removal, output)
    throw error
  }
  if (removal.removed + removal.failed.length === 0)
    refuse('not-found', `there is no ${inOneLine(text)}`, seeAll(place))
  reportRemoval(text, isDeep, removal, output)
  return removal.failed.length === 0 ? EXIT.ok : EXIT.refused
}

/** Deletes objects concurrently. Throws only if no server takes any delete, after those in flight have completed. */
async function removeEach(servers: Servers, bucket: string, names: readonly string[], removal: Removal): Promise<void> {
  const left = [...names]
  /** The deletes since the last successful one that used up their retries. */
  let unanswered: SkeinError[] = []
  const isOutage = (): boolean => unanswered.length >= MAX_UNANSWERED_DELETES
  const work = async (): Promise<void> => {
    while (!isOutage()) {
      const key = left.pop()
      if (key === undefined) return
      try {
        await removeOne(servers, `${bucket}/${key}`)
        removal.removed++
        unanswered = []
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        removal.failed.push({ key, error })
        if (error.code === 'unreachable') unanswered.push(error)
      }
    }
  }
  await Promise.all(Array.from({ length: DELETE_CONCURRENCY }, work))
  if (isOutage()) throw unanswered[0] as SkeinError
}

async function removeOne(servers: Servers, place: string): Promise<void> {
  await requestWithRetry(
    servers,
    () => ({ method: 'DELETE', place }),
    async (answer) => {
      if (answer.statusCode !== 204) throw await errorOfResponse(answer)
      answer.resume()
    },
  )
}

function reportRemoval(text: string, isDeep: boolean, removal: Removal, output: Output): void {
  const { removed } = removal
  const failed = removal.failed
    .map(({ key, error }) => ({ key, reason: error.message }))
    .toSorted((a, b) => (a.key < b.key ? -1 : 1))
  if (output.json)
    return output.object({ event: 'deleted', place: text, files: removed, ...(failed.length > 0 && { failed }) })
  if (!isDeep) return output.print(`${inOneLine(text)} is deleted.`)
  output.print(`${removed === 1 ? '1 file' : `${removed} files`} in ${inOneLine(text)} deleted.`)
  if (failed.length > 0) output.print(`Objects that could not be deleted: ${failed.length}`)
  for (const { key, reason } of failed) output.print(`  ${inOneLine(key)}: ${inOneLine(reason)}`)
}
