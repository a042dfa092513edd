/** Converts between the options and results of `client.bucket` and an object's HTTP headers. Text is sent as UTF-8. */
import { encodedWord, isWellFormedText, latin1, metadataText, quote, refuse, utf8 } from '../../platform/base/index.ts'
import type { ObjectInfo, PutObjectOptions } from './types.ts'

const METADATA_PREFIX = 'x-amz-meta-'
/** The servers' limit. Far beyond it they could only reject the request's head as too long. */
const MAX_STORED_BYTES = 8_192
const HEADER_OF_OPTION = [
  ['contentType', 'content-type'],
  ['cacheControl', 'cache-control'],
  ['contentDisposition', 'content-disposition'],
  ['contentEncoding', 'content-encoding'],
] as const

/** Returns the headers that are stored with the object. */
export function storedHeaders(options: PutObjectOptions): ReadonlyMap<string, string> {
  const headers = new Map<string, string>()
  for (const [option, name] of HEADER_OF_OPTION)
    if (options[option] !== undefined) headers.set(name, headerValue(option, options[option]))
  const { metadata = {} } = options
  if (Object.prototype.toString.call(metadata) !== '[object Object]')
    refuse('invalid-request', 'metadata must be a plain object of strings')
  for (const [name, value] of Object.entries(metadata)) {
    // HTTP would change the case of a name, so that it could not be read back.
    if (!/^[a-z0-9._-]+$/.test(name))
      refuse('invalid-request', `the metadata name ${quote(name)} may only have a to z, digits, and . _ -`)
    const bytes = headerValue(`the metadata ${name}`, value)
    // A text that looks like an encoded word must come back as it is.
    headers.set(METADATA_PREFIX + name, metadataText(bytes) === value ? bytes : encodedWord(value))
  }
  const sizeBytes = Array.from(headers).reduce((sum, [name, value]) => sum + name.length + value.length, 0)
  if (sizeBytes > MAX_STORED_BYTES) refuse('invalid-request', 'the headers and metadata of an object exceed 8 KiB')
  return headers
}

/** Returns the headers of a write's conditions. */
export function conditionHeaders({ ifMatch, ifNoneMatch }: PutObjectOptions): ReadonlyMap<string, string> {
  const headers = new Map<string, string>()
  if (ifMatch === '') refuse('invalid-request', 'ifMatch must not be empty')
  if (ifMatch !== undefined) headers.set('if-match', headerValue('ifMatch', ifMatch))
  if (ifNoneMatch !== undefined && ifNoneMatch !== '*') refuse('invalid-request', "ifNoneMatch can only be '*'")
  if (ifNoneMatch !== undefined) headers.set('if-none-match', ifNoneMatch)
  return headers
}

/** A line break would start another header, and HTTP drops the spaces around a value. */
function headerValue(what: string, value: unknown): string {
  if (typeof value !== 'string' || !isWellFormedText(value) || /\p{Cc}|^ | $/u.test(value))
    refuse('invalid-request', `${what} must be a string without control characters, and without spaces around it`)
  return latin1(utf8(value))
}

export const unquotedEtag = (etag: string | undefined = ''): string => etag.replaceAll('"', '')

/** S3 calls the version of an object that was written without versioning `null`. */
export const versionField = (version: string | undefined): Pick<ObjectInfo, 'version'> =>
  version === undefined || version === 'null' ? {} : { version }

/** Returns what an object's decoded headers say about it. */
export function describeHeaders(
  headers: ReadonlyMap<string, string>,
): Omit<ObjectInfo, 'key' | 'sizeBytes' | 'modifiedMs' | 'etag' | 'version'> {
  const standard = HEADER_OF_OPTION.flatMap(([option, name]) =>
    headers.has(name) ? [[option, headers.get(name)]] : [],
  )
  const metadata = Array.from(headers).flatMap(([name, value]) =>
    name.startsWith(METADATA_PREFIX) ? [[name.slice(METADATA_PREFIX.length), value] as const] : [],
  )
  return {
    contentType: 'binary/octet-stream',
    ...(Object.fromEntries(standard) as Partial<ObjectInfo>),
    metadata: Object.fromEntries(metadata),
  }
}
