/** The public types of `client.bucket`. */
import type { CallOptions } from '../rpc/index.ts'
import type { DeleteObjectOptions } from './single-objects.ts'

/** The content of an upload. Node.js streams are async iterables, and strings are stored as UTF-8. */
export type ObjectBody =
  | string
  | Uint8Array
  | ArrayBuffer
  | Pick<Blob, 'size' | 'type' | 'stream'>
  | ReadableStream<Uint8Array>
  | AsyncIterable<Uint8Array | string>

/** The options of `bucket.put`. */
export type PutObjectOptions = CallOptions & {
  /** The object's `Content-Type`. Default: a Blob's type, otherwise `binary/octet-stream`. */
  readonly contentType?: string
  /** The `Cache-Control` header that downloads get. */
  readonly cacheControl?: string
  /** The `Content-Disposition` header that downloads get. */
  readonly contentDisposition?: string
  /** The `Content-Encoding` header that downloads get. `get` does not decode the content. */
  readonly contentEncoding?: string
  /** S3's user metadata (`x-amz-meta-*`), with lower-case names. All headers together have at most 8 KiB. */
  readonly metadata?: Readonly<Record<string, string>>
  /** Replaces only an object with this ETag, and otherwise rejects with `precondition-failed`. */
  readonly ifMatch?: string
  /** Only creates the object, and rejects with `precondition-failed` if it exists. */
  readonly ifNoneMatch?: '*'
}

/** The result of `bucket.put`. */
export type PutObjectResult = {
  /** The object's size. */
  readonly sizeBytes: number
  /** The object's ETag, without quotes. */
  readonly etag: string
  /** The version id. Absent if the object was written without versioning. */
  readonly version?: string
}

/** An object in a listing. */
export type ObjectSummary = {
  /** The object's key. */
  readonly key: string
  /** The size of the whole object. */
  readonly sizeBytes: number
  /** When the object was written, in Unix milliseconds. `get` and `head` round it down to the second, as HTTP does. */
  readonly modifiedMs: number
}

/** What `bucket.head` reports about an object. */
export type ObjectInfo = ObjectSummary &
  Pick<PutObjectResult, 'etag' | 'version'> &
  Pick<PutObjectOptions, 'cacheControl' | 'contentDisposition' | 'contentEncoding'> & {
    /** The object's `Content-Type`. */
    readonly contentType: string
    /** S3's user metadata, without the prefix `x-amz-meta-`. */
    readonly metadata: Readonly<Record<string, string>>
  }

/** Consecutive bytes of an object. */
export type ByteRange = {
  /** The position of the first byte. It must be inside the object. */
  readonly offset: number
  /** The maximum number of bytes. Default: all that follow. */
  readonly length?: number
}

/** The options of `bucket.get`. The signal also cancels reading the body. */
export type GetObjectOptions = CallOptions & {
  /** Reads only these bytes. */
  readonly range?: ByteRange
}

/** An object and its content, which can be read once, like that of a `Response`. */
export type StoredObject = ObjectInfo & {
  /**
   * The content, or its requested range. After a server fails it resumes on another, and fails with
   * `precondition-failed` if the object has been replaced by then.
   */
  readonly body: ReadableStream<Uint8Array>
  /** Reads the content into memory. */
  bytes(): Promise<Uint8Array>
  /** Reads the content into memory, and decodes it as UTF-8, without a leading byte-order mark. */
  text(): Promise<string>
}

/** The options of `bucket.list`. */
export type BucketListOptions = CallOptions & {
  /** Lists only keys with this prefix. */
  readonly prefix?: string
  /** Starts after this key. */
  readonly after?: string
  /** The maximum number of objects. Default: all. */
  readonly limit?: number
}

/**
 * The objects of one bucket. Calls reject with `not-found` if the bucket does not exist. `timeoutMs` limits how long a
 * call may make no progress, so a transfer can take longer.
 */
export interface Bucket {
  /**
   * Stores an object atomically. A stream needs constant memory, and may have up to 78 GiB. It must be unread, and
   * is cancelled if the call fails.
   *
   * ```ts
   * await photos.put('cat.jpg', createReadStream('cat.jpg'), { contentType: 'image/jpeg' })
   * ```
   */
  put(key: string, body: ObjectBody, options?: PutObjectOptions): Promise<PutObjectResult>
  /**
   * Resolves with an object, or with undefined if there is none.
   *
   * ```ts
   * const photo = await photos.get('cat.jpg')
   * return photo ? new Response(photo.body) : new Response(null, { status: 404 })
   * ```
   */
  get(key: string, options?: GetObjectOptions): Promise<StoredObject | undefined>
  /** Resolves with an object's size, ETag and metadata, or with undefined if there is none. */
  head(key: string, options?: CallOptions): Promise<ObjectInfo | undefined>
  /** Deletes an object, if it exists. If `ifMatch` does not hold, it rejects with `precondition-failed`. */
  delete(key: string, options?: DeleteObjectOptions): Promise<void>
  /** Lists the objects in the byte order of their keys, page by page. `buckets.listObjects` lists folders. */
  list(options?: BucketListOptions): AsyncIterable<ObjectSummary>
}

/** The client's access to objects. */
export interface ObjectCalls {
  /**
   * Returns the objects of a bucket, with the permissions of this client's user. It needs no access key.
   *
   * ```ts
   * await client.buckets.create('notes')
   * const notes = client.bucket('notes')
   * await notes.put('todo.txt', 'buy milk')
   * const todo = await (await notes.get('todo.txt'))?.text()
   * ```
   */
  bucket(name: string): Bucket
}
