/**
 * Objects that are written through `client.bucket`, each by one client, with the library's own retries and failover.
 * A read returns the last acknowledged write, or one whose outcome was reported as unknown. It never returns a write
 * that was rejected, nor an acknowledged one that a retry has brought back.
 */
import { equalBytes, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Bucket, Client, ObjectBody } from '../../client/index.ts'
import { BUCKET, nameOf } from './s3-retries.ts'
import { isUnknownOutcome, type OperationContext } from './scenario-template.ts'

/** Inline, large enough for a pack, in a blob, and more than the client buffers of a download. */
const SIZES = [40, 800, 70_000, 400_000] as const
/** The write id of an object that does not exist. */
const ABSENT = 'absent'
const MAX_READ_PAUSE_MS = 400
const NEVER_CAUSED_BY_FAULTS: readonly string[] = [
  'protocol-error',
  'invalid-request',
  'permission-denied',
  'not-found',
]

type OwnObject = {
  readonly key: string
  acknowledged: { readonly by: string; readonly etag?: string }
  /** Writes whose outcome is unknown. Each may take effect at any later time. */
  readonly unknown: Set<string>
}

export interface BucketClientCheck {
  readonly problems: readonly string[]
  /** The number of downloads whose bytes were verified. */
  verified(): number
  access(turn: OperationContext): Promise<void>
  /** Downloads a range of each object. Once the faults have healed, an error is a failure too. */
  verifyAll(client: Client): Promise<void>
}

/** Every line has its number, so that bytes from a wrong position differ. */
function contentOf(by: string, sizeBytes: number): Uint8Array {
  const lines = Array.from({ length: Math.ceil(sizeBytes / 1_000) }, (_, line) => `${by} ${line}`.padEnd(1_000, '.'))
  return utf8(lines.join('').slice(0, sizeBytes))
}

async function* inHalves(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes.subarray(0, bytes.length / 2)
  yield bytes.subarray(bytes.length / 2)
}

export function createBucketClientCheck(): BucketClientCheck {
  const problems: string[] = []
  const objects = new Map<string, OwnObject>()
  let verified = 0

  const write = async ({ id, fraction, integer }: OperationContext, bucket: Bucket, own: OwnObject): Promise<void> => {
    const isDelete = fraction(2) < 0.15
    const { etag } = own.acknowledged
    const condition = etag === undefined ? ({ ifNoneMatch: '*' } as const) : { ifMatch: etag }
    const bytes = contentOf(id, SIZES[integer(3, SIZES.length)] ?? 0)
    const body: ObjectBody = fraction(4) < 0.3 ? inHalves(bytes) : bytes
    const options = { metadata: { by: id }, ...(fraction(5) < 0.4 && condition) }
    try {
      if (isDelete) await bucket.delete(own.key)
      own.acknowledged = isDelete ? { by: ABSENT } : { by: id, etag: (await bucket.put(own.key, body, options)).etag }
    } catch (error) {
      if (isUnknownOutcome(error)) own.unknown.add(isDelete ? ABSENT : id)
      if (error instanceof SkeinError && error.code === 'precondition-failed' && own.unknown.size === 0)
        problems.push(`bucket-client: the condition of ${id} failed, although no other write to ${own.key} was made`)
      throw error
    }
  }

  const expect = ({ key, acknowledged, unknown }: OwnObject, by: string | undefined = ABSENT): void => {
    if (by !== acknowledged.by && !unknown.has(by))
      problems.push(`bucket-client: ${key} is ${by}, after the acknowledgement of ${acknowledged.by}`)
  }

  const download = async (
    bucket: Bucket,
    own: OwnObject,
    offset: number,
    pause?: () => Promise<void>,
  ): Promise<void> => {
    const object = await bucket.get(own.key, offset > 0 ? { range: { offset } } : {})
    const by = object?.metadata['by']
    expect(own, by)
    if (object === undefined) return
    await pause?.()
    if (!equalBytes(await object.bytes(), contentOf(by ?? '', object.sizeBytes).subarray(offset)))
      problems.push(`bucket-client: ${own.key} by ${by} was read with other bytes than were written`)
    verified++
  }

  const read = async (
    { fraction, integer, sleep }: OperationContext,
    bucket: Bucket,
    own: OwnObject,
  ): Promise<void> => {
    const offset = fraction(6) < 0.3 ? integer(7, SIZES[0]) : 0
    // A slow reader gives faults time to interrupt the download.
    await download(bucket, own, offset, async () => sleep(fraction(8) * MAX_READ_PAUSE_MS))
  }

  const look = async (bucket: Bucket, own: OwnObject): Promise<void> => {
    expect(own, (await bucket.head(own.key))?.metadata['by'])
    let isListed = false
    for await (const { key } of bucket.list({ prefix: own.key.slice(0, own.key.indexOf('/..')) }))
      isListed ||= key === own.key
    if (own.unknown.size === 0 && isListed === (own.acknowledged.by === ABSENT))
      problems.push(`bucket-client: ${own.key} is ${isListed ? '' : 'not '}listed after ${own.acknowledged.by}`)
  }

  return {
    problems,
    verified: () => verified,
    async verifyAll(client) {
      for (const own of objects.values()) await download(client.bucket(BUCKET), own, 1)
    },
    async access(turn) {
      const key = `library/${nameOf(turn)}/../ü %2F?`
      const own = objects.get(key) ?? { key, acknowledged: { by: ABSENT }, unknown: new Set() }
      objects.set(key, own)
      const bucket = turn.client.bucket(BUCKET)
      try {
        if (turn.fraction(1) < 0.6) await write(turn, bucket, own)
        await (turn.fraction(9) < 0.8 ? read(turn, bucket, own) : look(bucket, own))
      } catch (error) {
        if (error instanceof SkeinError && NEVER_CAUSED_BY_FAULTS.includes(error.code))
          problems.push(`bucket-client: ${turn.id} failed with ${error.code}: ${error.message}`)
        throw error
      }
    },
  }
}
