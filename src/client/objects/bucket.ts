/**
 * `client.bucket`: objects without an access key. Content travels over the S3 API (`requests.ts`), and the other calls
 * are RPCs.
 */
import { refuse, text, unknownOption, type OptionNames } from '../../platform/base/index.ts'
import { LIST_OBJECTS_REQUEST, LIST_OBJECTS_RESPONSE, OBJECT_PATHS } from '../../protocol/wire/index.ts'
import { checkTypes, type Call } from '../rpc/index.ts'
import { createSingleObjectCalls, deleteObject } from './single-objects.ts'
import { encodeWritableName } from '../base/well-formed-names.ts'
import { getObject } from './download.ts'
import { describeHeaders, versionField } from './headers.ts'
import { patientCall, type ObjectName, type ObjectRequests } from './requests.ts'
import type { Bucket, BucketListOptions, ObjectSummary, PutObjectOptions } from './types.ts'
import { putObject } from './upload.ts'

const MAX_KEY_BYTES = 1_024
const PAGE_SIZE = 1_000

const PUT_OPTIONS: OptionNames<PutObjectOptions> = {
  timeoutMs: true,
  signal: true,
  contentType: true,
  cacheControl: true,
  contentDisposition: true,
  contentEncoding: true,
  metadata: true,
  ifMatch: true,
  ifNoneMatch: true,
}

export function openBucket(requests: ObjectRequests, bucket: string): Bucket {
  // With an empty name or a slash, the path of a request would name another bucket.
  if (typeof bucket !== 'string' || !/^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(bucket))
    refuse('invalid-request', `${JSON.stringify(bucket)} is not a bucket name: 3 to 63 of a to z, digits, . and -`)
  const call = patientCall(requests, bucket)
  const { objectVersions } = createSingleObjectCalls(call)
  const checked = (key: string, options: object): ObjectName => {
    checkTypes(options)
    // An empty key would address the bucket itself.
    if (typeof key !== 'string' || key === '') refuse('invalid-request', 'an object key must be a non-empty string')
    if (encodeWritableName('the key', key).length > MAX_KEY_BYTES)
      refuse('invalid-request', `an object key has at most ${MAX_KEY_BYTES} bytes`)
    return { bucket, key }
  }
  const checkedPut = (key: string, options: PutObjectOptions): ObjectName => {
    const name = checked(key, options)
    const unknown = unknownOption('bucket.put', options, Object.keys(PUT_OPTIONS))
    if (unknown !== undefined) refuse('invalid-request', unknown)
    return name
  }
  return {
    put: async (key, body, options = {}) => putObject(requests, () => checkedPut(key, options), body, options),
    get: async (key, options = {}) => getObject(requests, checked(key, options), options),
    async head(key, options = {}) {
      checked(key, options)
      const [current] = (await objectVersions(bucket, key, { ...options, after: '', limit: 1 })).versions
      if (current === undefined || current.isDeleteMarker) return undefined
      const { sizeBytes, etag, version, headers } = current
      const modifiedMs = Math.floor(current.modifiedMs / 1_000) * 1_000
      const described = describeHeaders(new Map(Object.entries(headers)))
      return { key, sizeBytes, modifiedMs, etag, ...versionField(version), ...described }
    },
    async delete(key, options = {}) {
      checked(key, options)
      await deleteObject(call, bucket, key, options)
    },
    list: (options = {}) => listObjects(call, bucket, options),
  }
}

async function* listObjects(call: Call, bucket: string, given: BucketListOptions): AsyncGenerator<ObjectSummary> {
  checkTypes(given)
  const { prefix = '', after = '', limit = Infinity, ...options } = given
  if (typeof prefix !== 'string' || typeof after !== 'string')
    refuse('invalid-request', 'prefix and after must be strings')
  if (!(limit >= 0 && (Number.isInteger(limit) || limit === Infinity)))
    refuse('invalid-request', `limit must be a whole number, not ${limit}`)
  const range = { bucket, prefix: encodeWritableName('the prefix', prefix), isRecursive: true }
  let last = encodeWritableName('after', after)
  for (let left = limit; left > 0;) {
    const message = LIST_OBJECTS_REQUEST.encode({ ...range, after: last, most: Math.min(left, PAGE_SIZE) })
    const rpc = { path: OBJECT_PATHS.list, message, writes: false, decode: LIST_OBJECTS_RESPONSE.decode }
    const { entries, next } = await call(rpc, options)
    for (const { name, sizeBytes, modifiedMs } of entries.slice(0, left)) {
      last = name
      left--
      yield { key: text(name), sizeBytes, modifiedMs }
    }
    if (next.length === 0) return
  }
}
