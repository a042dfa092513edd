/**
 * Decodes a request body as it streams in, and verifies its length, digests and signatures. The content is valid only
 * if `end` succeeds.
 */
import type { Result } from '../../platform/base/index.ts'
import { equalBytes, fromBase64, ok, toBase64, toHex } from '../../platform/base/index.ts'
import type { Hasher } from '../../platform/world/index.ts'
import type { Ask } from './ask.ts'
import type { ChecksumName } from './checksum-names.ts'
import { CHECKSUMS, PREFIX, trailersIn } from './checksum-names.ts'
import type { Unframing } from './chunked.ts'
import { checkFraming, isFramed, unframe } from './chunked.ts'
import type { Digests } from './digests.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Signature } from './signature.ts'
import { UNSIGNED } from './signature.ts'
import type { StoredField } from '../metadata/index.ts'

const HASH = /^[0-9a-f]{64}$/i

export type ContentSummary = {
  readonly sizeBytes: number
  readonly etag: string
  /** The checksums to store with the object: those the client sent, and the one its multipart upload requires. */
  readonly checksums: readonly StoredField[]
}

export type Proof = { readonly signature: Signature; readonly secret: string }

export type Comparison = {
  push(bytes: Uint8Array): Result<void, Problem>
  end(): Result<ContentSummary, Problem>
}

/** Strips the checksum headers, for requests in which they do not describe the body. */
export function withoutChecksums({ fields }: Pick<Ask, 'fields'>): Pick<Ask, 'fields'> {
  return { fields: new Map(Array.from(fields).filter(([name]) => !name.startsWith(PREFIX))) }
}

/** Rejects an invalid or unsupported `x-amz-content-sha256`. */
export function checkPayload({ payload }: Pick<Signature, 'payload'>): Result<void, Problem> {
  if (isFramed(payload)) return checkFraming(payload)
  if (payload === UNSIGNED || HASH.test(payload)) return ok()
  return problem('InvalidArgument', `x-amz-content-sha256 must be a SHA-256 in hex, or ${UNSIGNED}.`)
}

/** `needed` is a checksum to compute even if the client sends none. `onContent` receives the decoded body. */
export type Wishes = { readonly needed: ChecksumName | undefined; readonly onContent: (bytes: Uint8Array) => void }

export function comparing(
  { fields }: Pick<Ask, 'fields'>,
  { signature, secret }: Proof,
  digests: Digests,
  { needed, onContent }: Wishes,
): Comparison {
  const { payload } = signature
  const announced = trailersIn({ fields })
  const md5 = digests.md5()
  const payloadHash = HASH.test(payload) ? digests.sha256() : undefined
  const checksums = CHECKSUMS.filter(
    (name) => name === needed || fields.has(PREFIX + name) || announced.includes(PREFIX + name),
  ).map((name) => ({ name: PREFIX + name, hasher: digests[name]() }))
  const hashers = [md5, ...(payloadHash === undefined ? [] : [payloadHash]), ...checksums.map(({ hasher }) => hasher)]
  let sizeBytes = 0
  const take = (bytes: Uint8Array): void => {
    sizeBytes += bytes.length
    for (const hasher of hashers) hasher.update(bytes)
    onContent(bytes)
  }
  const framing = isFramed(payload) ? unframe(signature, secret, digests.sha256, take) : withoutFraming(take)
  return {
    push: (bytes) => framing.push(bytes),
    end() {
      const trailers = framing.end()
      if (!trailers.ok) return trailers
      const length = fields.get('x-amz-decoded-content-length')
      if (isFramed(payload) && length !== undefined && Number(length) !== sizeBytes)
        return problem('IncompleteBody', `The body has ${sizeBytes} bytes instead of ${length}.`)
      if (payloadHash !== undefined && toHex(payloadHash.digest()) !== payload.toLowerCase())
        return problem('XAmzContentSHA256Mismatch', 'The body has another SHA-256 than x-amz-content-sha256 says.')
      const etag = compareMd5(md5, fields.get('content-md5'))
      if (!etag.ok) return etag
      const known: StoredField[] = []
      for (const { name, hasher } of checksums) {
        const value = toBase64(hasher.digest())
        const stated = fields.get(name) ?? trailers.value.get(name)
        if (stated === undefined && announced.includes(name))
          return problem('InvalidRequest', `x-amz-trailer announces ${name}, which does not follow the body.`)
        if (stated !== undefined && stated !== value)
          return problem('BadDigest', `The body has another checksum than ${name} says.`)
        known.push({ name, value })
      }
      const unknown = Array.from(trailers.value.keys()).find(
        (name) => name.startsWith(PREFIX) && !checksums.some((one) => one.name === name),
      )
      if (unknown !== undefined)
        return problem('InvalidRequest', `x-amz-trailer must announce ${unknown}, which follows the body.`)
      return ok({ sizeBytes, etag: etag.value, checksums: known })
    },
  }
}

const withoutFraming = (onContent: (bytes: Uint8Array) => void): Unframing => ({
  push(bytes) {
    onContent(bytes)
    return ok()
  },
  end: () => ok(new Map()),
})

/** Returns the MD5 in hex. */
function compareMd5(hasher: Hasher, stated: string | undefined): Result<string, Problem> {
  const md5 = hasher.digest()
  if (stated === undefined) return ok(toHex(md5))
  const given = fromBase64(stated)
  if (given?.length !== md5.length) return problem('InvalidDigest', 'Content-MD5 is not 16 bytes in base64.')
  return equalBytes(given, md5)
    ? ok(toHex(md5))
    : problem('BadDigest', 'The body has another MD5 than Content-MD5 says.')
}
