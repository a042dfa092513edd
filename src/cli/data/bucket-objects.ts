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
const MAX_TRANSIENT_FAILURES = 2 * DELETE_CONCURRENCY
const STANDARD = '-'

type ObjectPath = { readonly bucket: string; readonly key: string }

/** Splits `BUCKET/KEY`. The key is empty if only a bucket is named. */
export function parseObjectPath(text: string): ObjectPath {
  const slash = text.indexOf('/')
  return slash === -1 ? { bucket: text, key: '' } : { bucket: text.slice(0, slash), key: text.slice(slash + 1) }
}

/** Parses `BUCKET/KEY`, and throws a usage error if it names a bucket or a folder. */
function parseObjectName(text: string): ObjectPath {
  const location = parseObjectPath(text)
  if (location.key === '' || location.key.endsWith('/'))
    usage(`${JSON.stringify(text)} names no object: write BUCKET/KEY`)
  return location
}

/** Yields the ListObjectsV2 pages for a prefix. `byFolder` sets the delimiter `/`. */
async function* pagesOf(servers: Servers, { bucket, key }: ObjectPath, byFolder: boolean): AsyncGenerator<ListPage> {
  let continuationToken: string | undefined
  do {
    const query = new Map([
      ...(continuationToken === undefined ? [] : [['continuation-token', continuationToken] as const]),
      ...(byFolder ? [['delimiter', '/'] as const] : []),
      ['encoding-type', 'url'],
      ['list-type', '2'],
      ['prefix', key],
    ])
    const body = await requestWithRetry(servers, () => ({ method: 'GET', place: bucket, query }), readBody)
    const page = readListPage(body)
    if (!page.ok) throw new SkeinError(page.error)
    yield page.value
    continuationToken = page.value.next
  } while (continuationToken !== undefined)
}

async function readBody(response: IncomingMessage): Promise<Uint8Array> {
  if (response.statusCode !== 200) throw await errorOfResponse(response)
  return bytesOf(response)
}

/**
 * `skein bucket ls`: lists one folder, or all below it with `isDeep`. Prints names as `bucket get` and `rm` accept
 * them.
 */
export async function listObjects(
  servers: Servers,
  text: string,
  isRecursive: boolean,
  output: Output,
): Promise<number> {
  const location = parseObjectPath(text)
  let listedCount = 0
  const show = async (from: ObjectPath): Promise<void> => {
    for await (const { files, folders, next } of pagesOf(servers, from, !isRecursive)) {
      // If the prefix matches exactly one folder, list that folder: its name may be given without the trailing slash.
      const folderPrefix = `${from.key}/`
      const isFolder = from.key !== '' && files.length === 0 && folders.length === 1 && folders[0] === folderPrefix
      if (listedCount === 0 && isFolder && next === undefined)
        return show({ bucket: location.bucket, key: folderPrefix })
      if (listedCount === 0 && !output.json && files.length + folders.length > 0)
        output.print(paint(output, 'dim', lineOf('CHANGED', 'SIZE', 'NAME')))
      listedCount += files.length + folders.length
      for (const folder of folders) {
        if (output.json) output.object({ folder })
        else output.print(lineOf('', '', inOneLine(`${location.bucket}/${folder}`)))
      }
      for (const { key, sizeBytes, modified } of files) {
        const modifiedMs = Date.parse(modified)
        if (output.json) output.object({ key, sizeBytes, modifiedMs })
        else output.print(lineOf(dateOf(modifiedMs), formatSize(sizeBytes), inOneLine(`${location.bucket}/${key}`)))
      }
    }
  }
  await show(location)
  if (listedCount === 0 && location.key !== '')
    refuse('not-found', `there is nothing in ${inOneLine(text)}`, listHint(location))
  return EXIT.ok
}

const lineOf = (date: string, size: string, name: string): string =>
  `${date.padEnd(DATE_WIDTH)}  ${size.padStart(SIZE_WIDTH)}  ${name}`
const dateOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
const listHint = ({ bucket }: ObjectPath): string =>
  `See what is there: ${commandName()} bucket ls ${inOneLine(bucket)}`

/** Thrown for a missing S3 object, which has its own exit code so that scripts can detect it. */
class ObjectNotFound extends SkeinError {}

/** Maps a missing object to `EXIT.notFound`, as `skein get` does for a missing key. */
function unlessMissing(request: Promise<number>, output: Output): Promise<number> {
  return request.catch((error: unknown) => {
    if (!(error instanceof ObjectNotFound)) throw error
    output.progress(`skein: ${error.message}`)
    return EXIT.notFound
  })
}

/** Downloads an object. `to` is a path, a directory, `-` for stdout, or empty for the object's base name. */
export const getObject = (servers: Servers, text: string, destination: string, output: Output): Promise<number> =>
  unlessMissing(saveFile(servers, text, destination, output), output)

async function saveFile(servers: Servers, text: string, destination: string, output: Output): Promise<number> {
  const location = parseObjectName(text)
  if (destination === STANDARD) {
    await receive(servers, text, async (chunk) => {
      if (!process.stdout.write(chunk)) await once(process.stdout, 'drain')
    })
    return EXIT.ok
  }
  const path = await pathFor(destination, basename(location.key))
  const { path: partialPath, remove } = temporaryAt(join(dirname(path), `.${basename(path)}.${process.pid}.part`))
  const file = createWriteStream(partialPath, { flags: 'wx' })
  // Without an `error` listener, a full disk would crash the process.
  const failed = once(file, 'error').then(([error]) => Promise.reject(error as Error))
  failed.catch(() => {})
  try {
    const sizeBytes = await receive(servers, text, async (chunk) => {
      if (!file.write(chunk)) await Promise.race([once(file, 'drain'), failed])
    })
    await Promise.race([new Promise<void>((done) => void file.end(done)), failed])
    await rename(partialPath, path)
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
async function pathFor(destination: string, name: string): Promise<string> {
  const stats = await stat(destination === '' ? name : destination).catch(() => undefined)
  if (destination !== '') return stats?.isDirectory() === true ? join(destination, name) : destination
  if (stats !== undefined) refuse('already-exists', `${inOneLine(name)} already exists`, 'Give a destination path.')
  return name
}

/** Streams an object to `write` and returns its size. After a failure it resumes with `Range` and `If-Match`. */
async function receive(
  servers: Servers,
  location: string,
  write: (chunk: Uint8Array) => Promise<void>,
): Promise<number> {
  let offset = 0
  let etag = ''
  const md5 = createHash('md5')
  const resumeHeaders = (): ReadonlyMap<string, string> =>
    offset === 0
      ? new Map()
      : new Map([
          ['range', `bytes=${offset}-`],
          ['if-match', etag],
        ])
  const consume = async (response: IncomingMessage): Promise<void> => {
    const { statusCode, headers } = response
    if (statusCode === 412)
      refuse('invalid-request', `${inOneLine(location)} was changed while it was read`, 'Read it again.')
    if (statusCode === 404) throw new ObjectNotFound(failure('not-found', `there is no object ${inOneLine(location)}`))
    if (statusCode !== (offset === 0 ? 200 : 206)) throw await errorOfResponse(response)
    etag = headers.etag ?? ''
    const end = offset + Number(headers['content-length'])
    const chunks = response[Symbol.asyncIterator]()
    for (;;) {
      const next = await chunks.next().catch((error: Error) => {
        throw new TransientError(`the download was interrupted: ${error.message}`)
      })
      if (next.done === true) break
      const chunk = next.value as Buffer
      md5.update(chunk)
      await write(chunk)
      offset += chunk.length
    }
    if (offset < end) throw new TransientError('the download was interrupted')
  }
  await requestWithRetry(servers, () => ({ method: 'GET', place: location, fields: resumeHeaders() }), consume)
  // The ETag of a multipart upload is not the content's MD5, so it cannot be verified.
  if (/^"[0-9a-f]{32}"$/.test(etag) && etag !== `"${md5.digest('hex')}"`)
    throw new SkeinError(failure('connection-lost', `${inOneLine(location)} was corrupted in transit`))
  return offset
}

/** Uploads a local file, or stdin for `-`. */
export async function putObject(servers: Servers, from: string, text: string, output: Output): Promise<number> {
  const { bucket, key } = parseObjectPath(text)
  const isFolder = key === '' || key.endsWith('/')
  if (isFolder && from === STANDARD) usage(`${JSON.stringify(text)} names no object: write BUCKET/KEY`)
  const location = isFolder ? `${bucket}/${key}${basename(from)}` : text
  const { path, remove } = from === STANDARD ? await savedInput() : { path: from, remove: () => {} }
  try {
    const stored = await putFile({ path: Buffer.from(path) }, { name: location, place: location }, servers)
    if (typeof stored !== 'number')
      return refuse('invalid-request', `${inOneLine(from)} was not stored: ${stored.reason}`)
    if (output.json) output.object({ event: 'stored', place: location, sizeBytes: stored })
    else output.print(`${inOneLine(location)} has ${formatSize(stored)}.`)
    return EXIT.ok
  } finally {
    remove()
  }
}

/** Spools stdin to a temporary file, because PutObject needs a `Content-Length`. */
async function savedInput(): Promise<Temporary> {
  const { path: directory, remove } = temporaryDirectory('skein-put-')
  const path = join(directory, 'input')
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
export async function removeObjects(
  servers: Servers,
  text: string,
  isRecursive: boolean,
  output: Output,
): Promise<number> {
  const location = isRecursive ? parseObjectPath(text) : parseObjectName(text)
  const { bucket, key } = location
  // Append a slash, or the prefix would also match sibling keys that start with the folder's name.
  const start = key === '' || key.endsWith('/') || !isRecursive ? key : `${key}/`
  const removal: Removal = { removed: 0, failed: [] }
  try {
    for await (const { files } of pagesOf(servers, { bucket, key: start }, !isRecursive)) {
      const names = files.map((file) => file.key).filter((name) => isRecursive || name === key)
      await removeEach(servers, bucket, names, removal)
      // A user who may delete nothing gets an error, not a list of all objects.
      const [first] = removal.failed
      const isDenied = removal.removed === 0 && removal.failed.every(({ error }) => error.code === 'permission-denied')
      if (first !== undefined && (isDenied || !isRecursive)) throw first.error
      if (!isRecursive) break
    }
  } catch (error) {
    if (removal.removed > 0) reportRemoval(text, isRecursive, removal, output)
    throw error
  }
  if (removal.removed + removal.failed.length === 0)
    refuse('not-found', `there is no object ${inOneLine(text)}`, listHint(location))
  reportRemoval(text, isRecursive, removal, output)
  return removal.failed.length === 0 ? EXIT.ok : EXIT.refused
}

/** Deletes objects concurrently. Throws only if no server takes any delete, after those in flight have completed. */
async function removeEach(servers: Servers, bucket: string, names: readonly string[], removal: Removal): Promise<void> {
  const pending = [...names]
  /** The deletes since the last successful one that used up their retries. */
  let unanswered: SkeinError[] = []
  const isOutage = (): boolean => unanswered.length >= MAX_TRANSIENT_FAILURES
  const worker = async (): Promise<void> => {
    while (!isOutage()) {
      const key = pending.pop()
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
  await Promise.all(Array.from({ length: DELETE_CONCURRENCY }, worker))
  if (isOutage()) throw unanswered[0] as SkeinError
}

async function removeOne(servers: Servers, location: string): Promise<void> {
  await requestWithRetry(
    servers,
    () => ({ method: 'DELETE', place: location }),
    async (response) => {
      if (response.statusCode !== 204) throw await errorOfResponse(response)
      response.resume()
    },
  )
}

function reportRemoval(text: string, isRecursive: boolean, removal: Removal, output: Output): void {
  const { removed } = removal
  const failed = removal.failed
    .map(({ key, error }) => ({ key, reason: error.message }))
    .toSorted((a, b) => (a.key < b.key ? -1 : 1))
  if (output.json)
    return output.object({ event: 'deleted', place: text, files: removed, ...(failed.length > 0 && { failed }) })
  if (!isRecursive) return output.print(`${inOneLine(text)} is deleted.`)
  output.print(`${removed === 1 ? '1 file' : `${removed} files`} in ${inOneLine(text)} deleted.`)
  if (failed.length > 0) output.print(`Objects that could not be deleted: ${failed.length}`)
  for (const { key, reason } of failed) output.print(`  ${inOneLine(key)}: ${inOneLine(reason)}`)
}
