/** The upload requests that a server presigns. Each one writes only the object that its URL names. */
import { err, failure, latin1, ok, quote, type Result } from '../../platform/base/index.ts'
import type { UploadToPresign } from '../../protocol/wire/index.ts'
import { isHeader } from './request.ts'
import type { PresignOptions } from './signer.ts'

type UploadRequest = Pick<PresignOptions, 'method' | 'parameters' | 'headers'>

const PLAIN_PUT: UploadToPresign = { operation: 'PutObject', uploadId: '', partNumber: 0, metadata: [] }

const invalid = (reason: string): Result<never> => err(failure('invalid-request', reason))

/** Returns what to sign. That includes the `Origin` header, so a page of another origin cannot use the URL. */
export function uploadRequest(origin: string, upload: UploadToPresign = PLAIN_PUT): Result<UploadRequest> {
  if (origin === '') return invalid('an upload needs an origin')
  const target = targetOf(upload)
  if (target === undefined) return invalid(`${quote(upload.operation)} is not an operation of an upload`)
  const headers = new Map([['origin', origin]])
  for (const { name, value } of upload.metadata) {
    // Other `x-amz-*` headers select other operations: `x-amz-copy-source` would read another object.
    if (!name.startsWith('x-amz-meta-') || !isHeader(name, latin1(value)))
      return invalid(`${quote(name)} is not a valid metadata header`)
    headers.set(name, latin1(value))
  }
  return ok({ ...target, headers })
}

function targetOf({ operation, uploadId, partNumber }: UploadToPresign): UploadRequest | undefined {
  if (operation === 'PutObject') return { method: 'PUT', parameters: {} }
  if (operation === 'CreateMultipartUpload') return { method: 'POST', parameters: { uploads: '' } }
  if (operation === 'UploadPart') return { method: 'PUT', parameters: { partNumber: String(partNumber), uploadId } }
  if (operation === 'CompleteMultipartUpload') return { method: 'POST', parameters: { uploadId } }
  if (operation === 'AbortMultipartUpload') return { method: 'DELETE', parameters: { uploadId } }
  return undefined
}
