/**
 * Form uploads and public reads, without a signature. Each operation uploads under a new prefix, makes that public and
 * then private, and reads at every step.
 */
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { sendS3Request, type SimS3Request } from '../../../../src/lab/scenarios/s3-client.ts'
import { formUpload, PUBLIC_BUCKET } from '../../../../src/lab/scenarios/s3-public.ts'
import { SkeinError, text } from '../../../../src/platform/base/index.ts'
import { retry } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

const [INLINE_BYTES, BLOB_BYTES] = [100, 70_000]
type Kind = 'form uploads' | 'oversized forms refused' | 'public reads' | 'private reads refused'
const STATUS: Readonly<Record<Kind, number>> = {
  'form uploads': 204,
  'oversized forms refused': 400,
  'public reads': 200,
  'private reads refused': 404,
}

/** A request that got a definite response. `hasContent` says whether that was the object's content. */
export type Exchange = {
  readonly kind: Kind
  readonly key: string
  readonly status: number
  readonly hasContent: boolean
}

/** `stored` has the bucket's keys after all exchanges. */
export function checkAnonymous(exchanges: readonly Exchange[], stored: ReadonlySet<string>): readonly string[] {
  return exchanges.flatMap(({ kind, key, status, hasContent }) => {
    if (status !== STATUS[kind]) return [`status: ${key} got ${status} instead of ${STATUS[kind]}`]
    if (kind === 'public reads' && !hasContent) return [`content: ${key} is not as it was uploaded`]
    if (kind === 'form uploads' && !stored.has(key)) return [`lost: the upload of ${key} was acknowledged`]
    if (kind === 'oversized forms refused' && stored.has(key)) return [`policy: ${key} was refused, and exists`]
    return []
  })
}

const ANONYMOUS: SoakWorkload = {
  name: 'public-objects',
  clients: 1,
  pauseMs: 5_000,
  open({ soak, client, scope }) {
    const { cluster, root, signer } = soak
    const { world, endpoints, tls } = cluster
    const bucket = client.bucket(PUBLIC_BUCKET)
    const exchanges: Exchange[] = []
    const maybePublic = new Set<string>()
    let requests = 0
    return {
      async act({ id, fraction }) {
        const prefix = `${scope}${id}/`
        const [page, outside] = [`${prefix}page`, `${scope}${id}.private`]
        const content = page.padEnd(fraction(0) < 0.2 ? BLOB_BYTES : INLINE_BYTES, id)
        /** Each request goes to the next server. */
        const send = async (kind: Kind, key: string, request: SimS3Request): Promise<void> => {
          const endpoint = endpoints[requests++ % endpoints.length] as string
          const { status, body } = await sendS3Request(world, endpoint, undefined, { ...request, tls })
          exchanges.push({ kind, key, status, hasContent: text(body) === content })
          if (status === STATUS[kind]) soak.reached(kind)
        }
        const upload = async (kind: Kind, key: string, maxBytes: number): Promise<void> =>
          send(kind, key, formUpload(signer, Date.now(), key, content, maxBytes))
        const read = async (kind: Kind, key = page): Promise<void> =>
          send(kind, key, { method: 'GET', path: `/${PUBLIC_BUCKET}/${key}` }).catch(ignoreOutage)
        await upload('form uploads', page, content.length)
        await upload('oversized forms refused', `${prefix}too-large`, content.length - 1).catch(ignoreOutage)
        await upload('form uploads', outside, content.length).catch(ignoreOutage)
        await read('private reads refused')
        maybePublic.add(prefix)
        await root.buckets.makePublic(PUBLIC_BUCKET, { prefix })
        await read('public reads')
        await read('private reads refused', outside)
        await root.buckets.makePrivate(PUBLIC_BUCKET, { prefix })
        maybePublic.delete(prefix)
        await Promise.all(endpoints.map(async () => read('private reads refused')))
      },
      async check() {
        const stored = new Set<string>()
        for await (const { key } of bucket.list({ prefix: scope })) stored.add(key)
        return checkAnonymous(exchanges, stored)
      },
      history: () => dump(exchanges),
      async clear() {
        for (const prefix of maybePublic) await root.buckets.makePrivate(PUBLIC_BUCKET, { prefix })
        for await (const { key } of bucket.list()) await bucket.delete(key)
      },
    }
  },
}

/** An operation asks every server, and one of them is often down. */
function ignoreOutage(error: unknown): void {
  if (!(error instanceof SkeinError)) throw error
}

export const PUBLIC_OBJECTS: Feature = {
  cases: Object.keys(STATUS) as Kind[],
  async start({ root }) {
    await retry(async () => root.buckets.create(PUBLIC_BUCKET))
    await retry(async () => root.buckets.allow(PUBLIC_BUCKET, APPLICATION_USER.username, 'readwrite'))
    return { workloads: [ANONYMOUS] }
  },
}
