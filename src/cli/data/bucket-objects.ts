/** `skein object list`, `get`, `put` and `rm`: basic object operations without an S3 client. */
import { once } from 'node:events'
import { createReadStream, createWriteStream } from 'node:fs'
import { rename, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { formatSize } from '../../ops/health/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Bucket, Client, ListedObject, ObjectList } from '../../client/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import { paint, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { temporaryAt, temporaryDirectory, type Temporary } from '../../ops/node/index.ts'
import { putFile, TRANSFER_TIMEOUT_MS } from './bucket-copy.ts'

const SIZE_WIDTH = 10
const DATE_WIDTH = 20
const DELETE_CONCURRENCY = 8
/** This many deletes in a row without a response mean an outage, rather than a fault of single objects. */
const MAX_TRANSIENT_FAILURES = 2 * DELETE_CONCURRENCY
const OUTAGE_CODES: readonly string[] = ['unreachable', 'no-leader', 'connection-lost', 'timed-out', 'outcome-unknown']
const DELETE_BATCH = 1_000
/** Ten transactions in a row, which fit a call's timeout across regions too. */
const KEYS_PER_CALL = 300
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

/** Yields the objects and folders directly under a prefix, page by page. Each page has its folders first. */
async function* entriesOf({ buckets }: Client, { bucket, key }: ObjectPath): AsyncGenerator<ListedObject> {
  let prefix = key
  for (let after: string | undefined = ''; after !== undefined;) {
    const { entries, next }: ObjectList = await buckets.listObjects(bucket, { prefix, after })
    // If the prefix matches exactly one folder, list that folder: its name may be given without the trailing slash.
    const [first] = entries
    const isOnly = after === '' && prefix !== '' && entries.length === 1 && next === undefined
    if (isOnly && first?.key === `${prefix}/` && isFolderEntry(first)) {
      prefix = first.key
      continue
    }
    yield* entries.filter(isFolderEntry)
    yield* entries.filter((entry) => !isFolderEntry(entry))
    after = next
  }
}

const isFolderEntry = ({ sizeBytes }: ListedObject): boolean => sizeBytes === undefined

/**
 * `skein object list`: lists one folder, or all below it with `isDeep`. Prints names as `object get` and `rm` accept
 * them.
 * @public `bucket-commands.ts` imports it lazily, which knip does not follow.
 */
export async function listObjects(client: Client, text: string, isRecursive: boolean, output: Output): Promise<number> {
  const location = parseObjectPath(text)
  let listedCount = 0
  const entries: AsyncIterable<ListedObject> = isRecursive
    ? client.bucket(location.bucket).list({ prefix: location.key })
    : entriesOf(client, location)
  for await (const { key, sizeBytes, modifiedMs } of entries) {
    if (listedCount++ === 0 && !output.json) output.print(paint(output, 'dim', lineOf('CHANGED', 'SIZE', 'NAME')))
    const name = inOneLine(`${location.bucket}/${key}`)
    if (sizeBytes === undefined || modifiedMs === undefined) {
      if (output.json) output.object({ folder: key })
      else output.print(lineOf('', '', name))
    } else if (output.json) output.object({ key, sizeBytes, modifiedMs })
    else output.print(lineOf(dateOf(modifiedMs), formatSize(sizeBytes), name))
  }
  if (listedCount === 0 && location.key !== '')
    refuse('not-found', `there is nothing in ${inOneLine(text)}`, listHint(location))
  return EXIT.ok
}

const lineOf = (date: string, size: string, name: string): string =>
  `${date.padEnd(DATE_WIDTH)}  ${size.padStart(SIZE_WIDTH)}  ${name}`
const dateOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
const listHint = ({ bucket }: ObjectPath): string =>
  `See what is there: ${commandName()} object list ${inOneLine(bucket)}`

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
export const getObject = (client: Client, text: string, destination: string, output: Output): Promise<number> =>
  unlessMissing(saveFile(client, text, destination, output), output)

async function saveFile(client: Client, text: string, destination: string, output: Output): Promise<number> {
  const location = parseObjectName(text)
  if (destination === STANDARD) {
    await receive(client, text, async (chunk) => {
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
    const sizeBytes = await receive(client, text, async (chunk) => {
      // `once` rejects on a later error. A race with `failed` would stay in memory for each chunk.
      if (file.errored !== null) throw file.errored
      if (!file.write(chunk)) await once(file, 'drain')
    })
    await Promise.race([new Promise<void>((done) => void file.end(done)), failed])
    await rename(partialPath, path)
    if (output.json) output.object({ event: 'saved', path, sizeBytes })
    else output.print(`${inOneLine(path)} has ${formatSize(sizeBytes)}.`)
    return EXIT.ok
  } catch (error) {
    // The stream may still be opening the file, which would then appear after its removal.
    if (!file.closed) await new Promise<void>((resolve) => void file.destroy().once('close', resolve))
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

/** Streams an object to `write` and returns its size. */
async function receive(client: Client, text: string, write: (chunk: Uint8Array) => Promise<void>): Promise<number> {
  const { bucket, key } = parseObjectPath(text)
  const object = await client.bucket(bucket).get(key, { timeoutMs: TRANSFER_TIMEOUT_MS })
  if (object === undefined) throw new ObjectNotFound(failure('not-found', `there is no object ${inOneLine(text)}`))
  for await (const chunk of object.body) await write(chunk)
  return object.sizeBytes
}

/**
 * Uploads a local file, or stdin for `-`.
 * @public `bucket-commands.ts` imports it lazily, which knip does not follow.
 */
export async function putObject(client: Client, from: string, text: string, output: Output): Promise<number> {
  const { bucket, key } = parseObjectPath(text)
  const isFolder = key === '' || key.endsWith('/')
  if (isFolder && from === STANDARD) usage(`${JSON.stringify(text)} names no object: write BUCKET/KEY`)
  const location = isFolder ? `${bucket}/${key}${basename(from)}` : text
  const destination = { name: location, key: parseObjectPath(location).key }
  const { path, remove } = await seekable(from)
  try {
    const stored = await putFile({ path: Buffer.from(path) }, destination, client.bucket(bucket))
    if (typeof stored !== 'number')
      return refuse('invalid-request', `${inOneLine(from)} was not stored: ${stored.reason}`)
    if (output.json) output.object({ event: 'stored', place: location, sizeBytes: stored })
    else output.print(`${inOneLine(location)} has ${formatSize(stored)}.`)
    return EXIT.ok
  } finally {
    remove()
  }
}

/** Spools stdin or a pipe to a temporary file, so that its object gets an MD5 as its ETag, like any other file. */
async function seekable(from: string): Promise<Temporary> {
  const stats = from === STANDARD ? undefined : await stat(from).catch(() => undefined)
  const isPipe = stats !== undefined && !stats.isFile() && !stats.isDirectory()
  if (from !== STANDARD && !isPipe) return { path: from, remove: () => {} }
  const { path: directory, remove } = temporaryDirectory('skein-put-')
  const path = join(directory, 'input')
  try {
    await pipeline(isPipe ? createReadStream(from) : process.stdin, createWriteStream(path, { mode: 0o600 }))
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
  client: Client,
  text: string,
  isRecursive: boolean,
  output: Output,
): Promise<number> {
  const location = isRecursive ? parseObjectPath(text) : parseObjectName(text)
  const { bucket, key } = location
  // Append a slash, or the prefix would also match sibling keys that start with the folder's name.
  const start = key === '' || key.endsWith('/') || !isRecursive ? key : `${key}/`
  const objects = client.bucket(bucket)
  const removal: Removal = { removed: 0, failed: [] }
  try {
    for await (const names of keysToRemove(objects, start, isRecursive)) {
      const left = isRecursive ? await removeInBulk(client, bucket, names) : names
      removal.removed += names.length - left.length
      await removeEach(objects, left, removal)
      // A user who may delete nothing gets an error, not a list of all objects.
      const [first] = removal.failed
      const isDenied = removal.removed === 0 && removal.failed.every(({ error }) => error.code === 'permission-denied')
      if (first !== undefined && (isDenied || !isRecursive)) throw first.error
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

/** Yields the existing objects that `rm` names, in batches. */
async function* keysToRemove(bucket: Bucket, prefix: string, isRecursive: boolean): AsyncGenerator<readonly string[]> {
  let batch: string[] = []
  // A key sorts before all others that have it as their prefix.
  for await (const { key } of bucket.list(isRecursive ? { prefix } : { prefix, limit: 1 })) {
    if (isRecursive || key === prefix) batch.push(key)
    if (batch.length < DELETE_BATCH) continue
    yield batch
    batch = []
  }
  yield batch
}

/**
 * Resolves with the keys of the calls that failed. Deleting those one by one shows which objects are at fault.
 */
async function removeInBulk({ buckets }: Client, bucket: string, names: readonly string[]): Promise<string[]> {
  const remove = async (keys: readonly string[]): Promise<readonly string[]> => {
    try {
      await buckets.deleteObjects(bucket, keys)
      return []
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      return keys
    }
  }
  const calls = Array.from({ length: Math.ceil(names.length / KEYS_PER_CALL) }, async (_, at) =>
    remove(names.slice(at * KEYS_PER_CALL, (at + 1) * KEYS_PER_CALL)),
  )
  return (await Promise.all(calls)).flat()
}

/** Deletes objects concurrently. Throws only if no server takes any delete, after those in flight have completed. */
async function removeEach(bucket: Bucket, names: readonly string[], removal: Removal): Promise<void> {
  const pending = [...names]
  /** The deletes since the last successful one that used up their retries. */
  let unanswered: SkeinError[] = []
  const isOutage = (): boolean => unanswered.length >= MAX_TRANSIENT_FAILURES
  const worker = async (): Promise<void> => {
    while (!isOutage()) {
      const key = pending.pop()
      if (key === undefined) return
      try {
        await removeOne(bucket, key)
        removal.removed++
        unanswered = []
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        removal.failed.push({ key, error })
        if (OUTAGE_CODES.includes(error.code)) unanswered.push(error)
      }
    }
  }
  await Promise.all(Array.from({ length: DELETE_CONCURRENCY }, worker))
  if (isOutage()) throw unanswered[0] as SkeinError
}

/** A delete is safe to repeat if its response was lost, because this command writes nothing afterwards. */
async function removeOne(bucket: Bucket, key: string): Promise<void> {
  await bucket.delete(key).catch((error: unknown) => {
    if (error instanceof SkeinError && OUTAGE_CODES.includes(error.code)) return bucket.delete(key)
    throw error
  })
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
