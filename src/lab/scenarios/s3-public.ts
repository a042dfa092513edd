/**
 * Anonymous clients, for the S3 and auth scenarios. Each operation uploads an object under a new prefix, makes that
 * public and then private, and reads without a signature at every step. Concurrent operations share the bucket's policy.
 */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { signedFormFields, type Signer } from '../../objects/s3/index.ts'
import type { Address, TlsOptions } from '../../platform/world/index.ts'
import type { Stage } from '../run-case.ts'
import { openBucket, sendS3Request, type SimS3Request, type SimS3Response } from './s3-client.ts'
import { nameOf } from './s3-retries.ts'
import type { OperationContext } from './scenario-template.ts'

export const PUBLIC_BUCKET = 'site'
const BOUNDARY = 'boundary'
const DAY_MS = 86_400_000

export type PublicAccessCheck = {
  readonly problems: readonly string[]
  /** The number of anonymous reads that returned a public object. */
  readonly served: () => number
  /** `whilePublic` is called with the path of an object while that is public. */
  readonly access: (turn: OperationContext, whilePublic?: (path: string) => Promise<void>) => Promise<void>
}

/** Builds a POST upload whose policy allows at most `maxBytes`. */
export function formUpload(
  signer: Signer,
  nowMs: number,
  key: string,
  content: string,
  maxBytes: number,
): SimS3Request {
  const conditions = [{ bucket: PUBLIC_BUCKET }, { key }, ['content-length-range', 0, maxBytes]]
  const fields = { key, ...signedFormFields({ conditions, expiresMs: nowMs + DAY_MS }, signer, nowMs), file: content }
  const parts = Object.entries(fields).map(
    ([name, value]) => `--${BOUNDARY}\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`,
  )
  return {
    method: 'POST',
    path: `/${PUBLIC_BUCKET}`,
    fields: { 'content-type': `multipart/form-data; boundary=${BOUNDARY}` },
    body: utf8(`${parts.join('')}--${BOUNDARY}--\r\n`),
  }
}

/** `tls` is the clients' certificate, if the servers require one. */
export function createPublicAccessCheck(stage: Stage, tls?: TlsOptions): PublicAccessCheck {
  const problems: string[] = []
  let signer: Signer | undefined
  let served = 0

  const access: PublicAccessCheck['access'] = async (turn, whilePublic) => {
    const { id, client } = turn
    const owner = (signer ??= await openBucket(client, PUBLIC_BUCKET, turn.sleep))
    const { world } = stage.simulation.process(nameOf(turn))
    const { endpoints } = stage.cluster
    const anyServer = (item: number): Address => endpoints[turn.integer(item, endpoints.length)] ?? ''
    /** Sends an unsigned request. Resolves with undefined if there is no definite response. */
    const send = async (address: Address, request: SimS3Request): Promise<SimS3Response | undefined> =>
      sendS3Request(world, address, undefined, { ...request, ...(tls && { tls }) }).catch((error: unknown) => {
        if (error instanceof SkeinError) return undefined
        throw error
      })
    const expect = async (address: Address, key: string, content: string | undefined, when: string): Promise<void> => {
      const response = await send(address, { method: 'GET', path: `/${PUBLIC_BUCKET}/${key}` })
      if (response === undefined) return
      const isRight = content === undefined ? response.status === 404 : text(response.body) === content
      if (!isRight) problems.push(`public: ${address} answered ${response.status} for ${key} ${when}`)
      else if (content !== undefined) served++
    }
    const upload = async (item: number, key: string, maxBytes: number): Promise<number | undefined> =>
      (await send(anyServer(item), formUpload(owner, turn.wallMs(), key, id, maxBytes)))?.status

    const prefix = `${id}/`
    const [page, tooLarge, outside] = [`${prefix}page`, `${prefix}too-large`, `${id}.private`]
    const [status] = await Promise.all([
      upload(1, page, id.length),
      upload(2, tooLarge, id.length - 1),
      upload(3, outside, id.length),
    ])
    if (status !== 204) return
    await client.buckets.makePublic(PUBLIC_BUCKET, { prefix })
    await Promise.all([
      expect(anyServer(4), page, id, 'while it is public'),
      expect(anyServer(5), `${page}?versionId=null`, undefined, 'which names a version'),
      expect(anyServer(6), outside, undefined, 'outside the public prefix'),
      expect(anyServer(7), tooLarge, undefined, 'whose upload exceeded its policy'),
      whilePublic?.(`/${PUBLIC_BUCKET}/${page}`),
    ])
    await client.buckets.makePrivate(PUBLIC_BUCKET, { prefix })
    await Promise.all(endpoints.map(async (address) => expect(address, page, undefined, 'after it was made private')))
  }

  return { problems, served: () => served, access }
}
