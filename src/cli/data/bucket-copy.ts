/** `skein bucket copy`: uploads a directory to a bucket concurrently. One failed file does not stop the others. */
import { createHash } from 'node:crypto'
import { open, type FileHandle } from 'node:fs/promises'
import { strictText, utf8 } from '../../platform/base/index.ts'
import { percentEncoded } from '../../objects/s3/index.ts'
import { refuse } from '../exit.ts'
import { ATTEMPTS, openRequest, PAUSE_MS, type Servers } from './s3-request.ts'
import { filesBelow, readable, reasonOf, type FailedFile, type DirectoryFile } from './walk-directory.ts'
import { mediaTypeOf } from './media-types.ts'

const CONCURRENCY = 4

/** The upload's destination. `place` is `BUCKET/PREFIX`. */
export type Target = Servers & { readonly place: string }

/** The result of uploading a directory. `leftOut` counts skipped symlinks and special files, such as sockets. */
export type CopyReport = {
  readonly files: number
  readonly bytes: number
  readonly leftOut: number
  readonly failed: readonly FailedFile[]
}

/** Uploads all regular files under the directory. Aborts only if all servers fail or the bucket rejects access. */
export async function copyFiles(directory: string, target: Target): Promise<CopyReport> {
  const listed = await filesBelow(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOTDIR')
      refuse('invalid-request', `${directory} is not a directory`, 'Name the directory that contains the file.')
    const code = error.code === 'EACCES' ? 'permission-denied' : 'not-found'
    return refuse(code, `${directory} cannot be read: ${error.message}`)
  })
  const pending = [...listed.files]
  const failed = [...listed.failed]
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
    leftOut: listed.others,
    failed: failed.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
  }
}

async function copyFile(file: DirectoryFile, target: Target): Promise<number | Pick<FailedFile, 'reason'>> {
  const name = strictText(file.name)
  if (name === undefined) return { reason: 'its name is not UTF-8, which object keys must be' }
  return putFile(file, { name, place: `${target.place.replace(/\/?$/, '/')}${name}` }, target)
}

/**
 * Uploads a file to `place` (`BUCKET/KEY`), and returns its size or the reason why this file failed. `name` is used in
 * messages and determines the content type.
 */
export async function putFile(
  file: Pick<DirectoryFile, 'path'>,
  { name, place: location }: { readonly name: string; readonly place: string },
  target: Servers,
): Promise<number | Pick<FailedFile, 'reason'>> {
  const path = `/${percentEncoded(utf8(location), true)}`
  for (let attempt = 0; ; attempt++) {
    const address = target.addresses[attempt % target.addresses.length] ?? ''
    const sent = await sendOnce(file, { path, type: mediaTypeOf(name), address }, target)
    if (typeof sent === 'number') return sent
    if (!sent.isTransient || attempt >= ATTEMPTS) {
      if (sent.scope === 'file') return { reason: sent.message }
      refuse('invalid-request', `${name} was not copied: ${sent.message}`)
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
}

type Destination = { readonly path: string; readonly type: string | undefined; readonly address: string }
/** An upload error. `of` says whether it affects only the file being uploaded, or all files. */
type SendProblem = { readonly message: string; readonly isTransient: boolean; readonly scope: 'file' | 'all' }

/** Makes one upload attempt and returns the bytes sent. The file is held open, so deleting it meanwhile is harmless. */
async function sendOnce(
  file: Pick<DirectoryFile, 'path'>,
  destination: Destination,
  target: Servers,
): Promise<number | SendProblem> {
  let content: FileHandle | undefined
  try {
    content = await open(file.path)
    const { size } = await content.stat()
    return (await send(content, size, destination, target)) ?? size
  } catch (error) {
    return { message: reasonOf(error), isTransient: false, scope: 'file' }
  } finally {
    await content?.close()
  }
}

/** Sends one PutObject request. Rejects with the file system's error if the local file cannot be read. */
function send(
  file: FileHandle,
  size: number,
  { path, type, address }: Destination,
  servers: Servers,
): Promise<SendProblem | undefined> {
  const fields = new Map([
    ['content-length', String(size)],
    ['expect', '100-continue'],
  ])
  if (type !== undefined) fields.set('content-type', type)
  return new Promise((resolve, reject) => {
    const md5 = createHash('md5')
    const request = openRequest(servers, address, { method: 'PUT', path, fields }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => void chunks.push(chunk))
      response.on('error', fail)
      response.on('end', () => {
        const { statusCode = 500, headers: responseHeaders } = response
        if (statusCode !== 200) return resolve(classifyError(statusCode, String(Buffer.concat(chunks))))
        const isSame = responseHeaders.etag === `"${md5.digest('hex')}"`
        return resolve(
          isSame ? undefined : { message: 'it was corrupted in transit', isTransient: true, scope: 'file' },
        )
      })
    })
    const fail = (error: Error): void => resolve({ message: error.message, isTransient: true, scope: 'all' })
    request.on('error', fail)
    request.flushHeaders()
    request.on('continue', () => {
      if (size === 0) return request.end()
      const content = file.createReadStream({ start: 0, end: size - 1, autoClose: false })
      content.on('data', (chunk) => void md5.update(chunk))
      content.on('error', (error) => {
        reject(error)
        request.destroy()
      })
      content.on('end', () => {
        if (content.bytesRead === size) return
        // The file shrank during the upload: abort, or the server would wait for the rest of `Content-Length`.
        resolve({ message: 'it became shorter while it was copied', isTransient: true, scope: 'file' })
        request.destroy()
      })
      request.on('close', () => content.destroy())
      return content.pipe(request)
    })
  })
}

/** Classifies an S3 error response: 403, 404 and transient 5xx abort the whole upload, anything else fails one file. */
function classifyError(status: number, body: string): SendProblem {
  const [, message = `the server answered ${status}`] = /<Message>([^<]*)/.exec(body) ?? []
  const isTransient = status >= 500 && status !== 501
  return { message, isTransient, scope: isTransient || status === 403 || status === 404 ? 'all' : 'file' }
}
