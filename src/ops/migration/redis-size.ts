/**
 * Finds out whether a Redis key is far too large for Skein, without reading all of it: one command for a large key would
 * block Redis, fill its output buffer, and exhaust this process's memory.
 */
import { MAX_REQUEST_BYTES, replyBytes, replyList, replyText } from './common.ts'
import { RemoteError, type RedisConnection, type RedisReply } from './types.ts'

export type RedisType = 'string' | 'hash' | 'list' | 'set' | 'zset'

const LENGTH_COMMANDS = { string: 'STRLEN', hash: 'HLEN', list: 'LLEN', set: 'SCARD', zset: 'ZCARD' } as const
/** An element's quotes and comma in JSON. */
const MIN_ELEMENT_BYTES = 3
/** A scan may return elements twice, so measuring stops only well above the limit. The servers decide the rest. */
const MAX_MEASURED_BYTES = 2 * MAX_REQUEST_BYTES
/** More memory than this is not explained by Redis's own structures, such as a hash table that has not shrunk. */
const MAX_MEMORY = { baseBytes: 33_554_432, elementBytes: 256 } as const
const MAX_PAGE_ELEMENTS = 256

/** Resolves with how large the key is, such as `9 elements`, if no request could hold it. */
export async function excessOf(redis: RedisConnection, key: Uint8Array, type: RedisType): Promise<string | undefined> {
  const length = Number(await redis.call(LENGTH_COMMANDS[type], key))
  if (type === 'string') return length > MAX_REQUEST_BYTES ? `${length} bytes` : undefined
  if (length * MIN_ELEMENT_BYTES > MAX_REQUEST_BYTES) return `${length} elements`

  const memoryBytes = Number((await unlessDenied(redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 0))) ?? Number.NaN)
  if (memoryBytes > MAX_MEMORY.baseBytes + length * MAX_MEMORY.elementBytes) return `about ${memoryBytes} bytes`
  // Redis may compress the middle of a long list, which then takes less memory than its elements have.
  const mayBeCompressed = type === 'list' && length > MAX_PAGE_ELEMENTS
  if (memoryBytes <= MAX_REQUEST_BYTES && !mayBeCompressed) return undefined

  const measuredBytes = (await unlessDenied(measure(redis, key, type))) ?? 0
  return measuredBytes > MAX_MEASURED_BYTES ? `at least ${measuredBytes} bytes` : undefined
}

/** Adds up the elements' sizes in pages, which are small while elements are large, and stops at the limit. */
async function measure(redis: RedisConnection, key: Uint8Array, type: Exclude<RedisType, 'string'>): Promise<number> {
  let sizeBytes = 0
  let position: string | undefined = '0'
  for (let count = 1; position !== undefined && sizeBytes <= MAX_MEASURED_BYTES;) {
    const page: Page = await readPage(redis, key, type, position, count)
    const pageBytes = page.elements.reduce<number>((sum, element) => sum + replyBytes(element).length, 0)
    sizeBytes += pageBytes
    position = page.next
    if (2 * pageBytes < MAX_REQUEST_BYTES) count = Math.min(2 * count, MAX_PAGE_ELEMENTS)
  }
  return sizeBytes
}

/** `next` is an index or a cursor, and undefined after the last page. */
type Page = { readonly elements: readonly RedisReply[]; readonly next: string | undefined }

async function readPage(
  redis: RedisConnection,
  key: Uint8Array,
  type: Exclude<RedisType, 'string'>,
  position: string,
  count: number,
): Promise<Page> {
  if (type === 'list' || type === 'zset') {
    const end = Number(position) + count
    const elements = replyList(await redis.call(type === 'list' ? 'LRANGE' : 'ZRANGE', key, position, end - 1))
    return { elements, next: elements.length < count ? undefined : String(end) }
  }
  const [cursor, elements] = replyList(
    await redis.call(type === 'hash' ? 'HSCAN' : 'SSCAN', key, position, 'COUNT', count),
  )
  const next = replyText(cursor)
  return { elements: replyList(elements), next: next === '0' ? undefined : next }
}

/** Hosted servers and ACLs often deny MEMORY, and an ACL may list only the commands that read a whole key. */
async function unlessDenied<T>(reply: Promise<T>): Promise<T | undefined> {
  try {
    return await reply
  } catch (error) {
    if (error instanceof RemoteError && (error.code === 'NOPERM' || error.code === 'ERR')) return undefined
    throw error
  }
}
