/**
 * Decodes a request body as it streams in, and verifies its length, digests and signatures. The content is valid only
 * if `end` succeeds.
 */
import { equalBytes, fromBase64, ok, toBase64, toHex, type Result } from '../../platform/base/index.ts'
import type { Hasher } from '../../platform/world/index.ts'
import type { S3Request } from './request.ts'
import { CHECKSUMS, CHECKSUM_PREFIX, trailersIn, type ChecksumName } from './checksum-headers.ts'
import { checkFraming, isAwsChunked, createChunkedDecoder, type BodyDecoder } from './aws-chunked.ts'
import type { Digests } from './digests.ts'
import { s3Error, type S3Error } from './errors.ts'
import { UNSIGNED, type Signature } from './sigv4.ts'
import type { StoredHeader } from '../metadata/index.ts'

const HASH = /^[0-9a-f]{64}$/i

export type ContentSummary = {
  readonly sizeBytes: number
  readonly etag: string
  /** The checksums to store with the object: those the client sent, and the one its multipart upload requires. */
  readonly checksums: readonly StoredHeader[]
}

export type SignedBy = { readonly signature: Signature; readonly secret: string }

export type BodyVerifier = {
  push(bytes: Uint8Array): Result<void, S3Error>
  end(): Result<ContentSummary, S3Error>
}

/** Strips the checksum headers, for requests in which they do not describe the body. */
export function withoutChecksums({ fields }: Pick<S3Request, 'fields'>): Pick<S3Request, 'fields'> {
  return { fields: new Map(Array.from(fields).filter(([name]) => !name.startsWith(CHECKSUM_PREFIX))) }
}

/** Rejects an invalid or unsupported `x-amz-content-sha256`. */
export function checkPayload({ payload }: Pick<Signature, 'payload'>): Result<void, S3Error> {
  if (isAwsChunked(payload)) return checkFraming(payload)
  if (payload === UNSIGNED || HASH.test(payload)) return ok()
  return s3Error('InvalidArgument', `x-amz-content-sha256 must be a SHA-256 in hex, or ${UNSIGNED}.`)
}

/** `needed` is a checksum to compute even if the client sends none. `onContent` receives the decoded body. */
export type VerifierOptions = {
  readonly needed: ChecksumName | undefined
  readonly onContent: (bytes: Uint8Array) => void
}

export function createBodyVerifier(
  { fields }: Pick<S3Request, 'fields'>,
  { signature, secret }: SignedBy,
  digests: Digests,
  { needed, onContent }: VerifierOptions,
): BodyVerifier {
  const { payload } = signature
  const announced = trailersIn({ fields })
  const md5 = digests.md5()
  const payloadHash = HASH.test(payload) ? digests.sha256() : undefined
  const checksums = CHECKSUMS.filter(
    (name) => name === needed || fields.has(CHECKSUM_PREFIX + name) || announced.includes(CHECKSUM_PREFIX + name),
  ).map((name) => ({ name: CHECKSUM_PREFIX + name, hasher: digests[name]() }))
  const hashers = [md5, ...(payloadHash === undefined ? [] : [payloadHash]), ...checksums.map(({ hasher }) => hasher)]
  let sizeBytes = 0
  const take = (bytes: Uint8Array): void => {
    sizeBytes += bytes.length
    for (const hasher of hashers) hasher.update(bytes)
    onContent(bytes)
  }
  const framing = isAwsChunked(payload)
    ? createChunkedDecoder(signature, secret, digests.sha256, take)
    : withoutFraming(take)
  return {
    push: (bytes) => framing.push(bytes),
    end() {
      const trailers = framing.end()
      if (!trailers.ok) return trailers
      const length = fields.get('x-amz-decoded-content-length')
      if (isAwsChunked(payload) && length !== undefined && Number(length) !== sizeBytes)
        return s3Error('IncompleteBody', `The body has ${sizeBytes} bytes instead of ${length}.`)
      if (payloadHash !== undefined && toHex(payloadHash.digest()) !== payload.toLowerCase())
        return s3Error('XAmzContentSHA256Mismatch', 'The SHA-256 of the body does not match x-amz-content-sha256.')
      const etag = compareMd5(md5, fields.get('content-md5'))
      if (!etag.ok) return etag
      const verified: StoredHeader[] = []
      for (const { name, hasher } of checksums) {
        const value = toBase64(hasher.digest())
        const declared = fields.get(name) ?? trailers.value.get(name)
        if (declared === undefined && announced.includes(name))
          return s3Error('InvalidRequest', `x-amz-trailer announces ${name}, which does not follow the body.`)
        if (declared !== undefined && declared !== value)
          return s3Error('BadDigest', `The checksum of the body does not match ${name}.`)
        verified.push({ name, value })
      }
      const unknown = Array.from(trailers.value.keys()).find(
        (name) => name.startsWith(CHECKSUM_PREFIX) && !checksums.some((checksum) => checksum.name === name),
      )
      if (unknown !== undefined)
        return s3Error('InvalidRequest', `x-amz-trailer must announce ${unknown}, which follows the body.`)
      return ok({ sizeBytes, etag: etag.value, checksums: verified })
    },
  }
}

const withoutFraming = (onContent: (bytes: Uint8Array) => void): BodyDecoder => ({
  push(bytes) {
    onContent(bytes)
    return ok()
  },
  end: () => ok(new Map()),
})

/** Verifies the body's MD5 against the `Content-MD5` header, if any, and returns it in hex. */
function compareMd5(hasher: Hasher, declared: string | undefined): Result<string, S3Error> {
  const md5 = hasher.digest()
  if (declared === undefined) return ok(toHex(md5))
  const digest = fromBase64(declared)
  if (digest?.length !== md5.length) return s3Error('InvalidDigest', 'Content-MD5 is not 16 bytes in base64.')
  return equalBytes(digest, md5)
    ? ok(toHex(md5))
    : s3Error('BadDigest', 'The MD5 of the body does not match Content-MD5.')
}
