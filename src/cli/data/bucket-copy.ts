/** `skein object copy`: uploads a directory to a bucket concurrently. One failed file does not stop the others. */
import { open, type FileHandle } from 'node:fs/promises'
import { SkeinError, strictText } from '../../platform/base/index.ts'
import type { Bucket, ObjectBody } from '../../client/index.ts'
import { refuse } from '../exit.ts'
import { filesBelow, readable, reasonOf, type FailedFile, type DirectoryFile } from './walk-directory.ts'
import { mediaTypeOf } from './media-types.ts'

const CONCURRENCY = 4
const READ_BYTES = 262_144
/** Attempts for a file that becomes shorter during its upload. */
const MAX_ATTEMPTS = 10
const CODES_OF_ONE_FILE: readonly string[] = ['invalid-request', 'request-too-large']
const NOT_REGULAR = 'it is a link or a special file; --skip-special accepts that'
/** How long a transfer may make no progress: enough for a restart of a server. */
export const TRANSFER_TIMEOUT_MS = 60_000

/** The upload's destination. `folder` is empty for the top of the bucket. */
export type Target = { readonly bucket: Pick<Bucket, 'put'>; readonly folder: string }

/** The result of uploading a directory. `leftOut` counts skipped symlinks and special files, such as sockets. */
export type CopyReport = {
  readonly files: number
  readonly bytes: number
  readonly leftOut: number
  readonly failed: readonly FailedFile[]
}

/**
 * Uploads all regular files under the directory. Others count as failed, unless `skipsSpecial`. Aborts only if all servers
 * fail or the bucket rejects access.
 */
export async function copyFiles(directory: string, target: Target, skipsSpecial = false): Promise<CopyReport> {
  const listed = await filesBelow(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOTDIR')
      refuse('invalid-request', `${directory} is not a directory`, 'Name the directory that contains the file.')
    const code = error.code === 'EACCES' ? 'permission-denied' : 'not-found'
    return refuse(code, `${directory} cannot be read: ${error.message}`)
  })
  const pending = [...listed.files]
  const special = skipsSpecial ? [] : listed.others.map((name) => ({ name, reason: NOT_REGULAR }))
  const failed = [...listed.failed, ...special]
  const sizes: number[] = []
  const worker = async (): Promise<void> => {
    for (let file = pending.pop(); file !== undefined; file = pending.pop()) {
      const copied = await copyFile(file, target)
      if (typeof copied === 'number') sizes.push(copied)
      else failed.push({ name: readable(file.name), reason: copied.reason })
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, worker))
  return {
    files: sizes.length,
    bytes: sizes.reduce((sum, size) => sum + size, 0),
    leftOut: listed.others.length,
    failed: failed.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
  }
}

async function copyFile(file: DirectoryFile, target: Target): Promise<number | Pick<FailedFile, 'reason'>> {
  const name = strictText(file.name)
  if (name === undefined) return { reason: 'its name is not UTF-8, which object keys must be' }
  const { bucket, folder } = target
  return putFile(
    file,
    { name, key: folder === '' || folder.endsWith('/') ? folder + name : `${folder}/${name}` },
    bucket,
  )
}

/**
 * Uploads a file, and returns its size or the reason why this file failed. Throws if other files would fail too. `name`
 * is used in messages and determines the content type.
 */
export async function putFile(
  file: Pick<DirectoryFile, 'path'>,
  { name, key }: { readonly name: string; readonly key: string },
  bucket: Target['bucket'],
): Promise<number | Pick<FailedFile, 'reason'>> {
  for (let attempt = 1; ; attempt++) {
    // The file is held open, so deleting it meanwhile is harmless.
    let content: FileHandle | undefined
    try {
      content = await open(file.path)
      const blob = blobOf(content, (await content.stat()).size, mediaTypeOf(name) ?? '')
      return (await bucket.put(key, blob, { timeoutMs: TRANSFER_TIMEOUT_MS })).sizeBytes
    } catch (error) {
      if (error instanceof FileShrank && attempt < MAX_ATTEMPTS) continue
      if (!(error instanceof SkeinError)) return { reason: reasonOf(error) }
      if (CODES_OF_ONE_FILE.includes(error.code)) return { reason: error.message }
      refuse('invalid-request', `${name} was not copied: ${error.message}`)
    } finally {
      await content?.close()
    }
  }
}

class FileShrank extends Error {}

/**
 * The first `size` bytes of a file, which may grow meanwhile. The Blob of `fs.openAsBlob` would fail then.
 * A file of size 0 is read to its end, because those in /proc have content.
 */
function blobOf(file: FileHandle, size: number, type: string): ObjectBody {
  const end = size === 0 ? Infinity : size
  const stream = (): ReadableStream<Uint8Array> => {
    let position = 0
    return new ReadableStream({
      async pull(controller) {
        if (position === end) return controller.close()
        const buffer = new Uint8Array(Math.min(READ_BYTES, end - position))
        const { bytesRead } = await file.read({ buffer, position })
        if (bytesRead === 0 && size === 0) return controller.close()
        if (bytesRead === 0) throw new FileShrank('it became shorter while it was copied')
        position += bytesRead
        return controller.enqueue(buffer.subarray(0, bytesRead))
      },
    })
  }
  return { size, type, stream }
}
