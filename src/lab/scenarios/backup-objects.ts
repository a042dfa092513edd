/** Workload for the backup scenario: puts, overwrites and deletes objects, and tracks what a backup must contain. */
import { crc32, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { Signer } from '../../objects/s3/index.ts'
import type { SimCluster } from '../cluster.ts'
import type { Simulation } from '../sim/simulation.ts'
import { sendS3Request, type SimS3Response, type SimS3Request } from './s3-client.ts'

/** An object's lifetime, from its first acknowledged upload until its deletion is requested, with every body it had. */
type ObjectLifetime = { readonly fromMs: number; toMs: number; readonly bodies: string[] }

type Application = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly signer: Signer
  readonly draw: () => number
}

export interface SavedBucket {
  /** Randomly puts, overwrites and deletes objects in the bucket until `untilMs`. */
  use(untilMs: number): Promise<void>
  /**
   * Checks that a restored bucket has every object that existed throughout, from when the backup pinned objects
   * (`heldMs`) to its start (`beganMs`).
   */
  compare(bucket: string, heldMs: number, beganMs: number): Promise<readonly string[]>
  /** Number of puts and deletes. */
  readonly changes: number
}

const NAMES = 25
const RETRY_MS = 500
const MAX_PAUSE_MS = 20_000
/** Object sizes: the first stays in the metadata, the second may be packed, and the third has chunks. */
const SIZES = [50, 800, 20_000] as const

const digestOf = (body: Uint8Array): string => `${body.length} bytes with the checksum ${crc32(body)}`

export function savedBucket(name: string, { simulation, cluster, signer, draw }: Application): SavedBucket {
  const stays = new Map<string, ObjectLifetime[]>()
  let changes = 0

  /** Sends an S3 request, retrying across servers until one responds. */
  const surely = async (who: string, id: string, request: SimS3Request): Promise<SimS3Response> => {
    const { world } = simulation.process(who)
    const fields = { ...request.fields, 'amz-sdk-invocation-id': id }
    for (let attempt = 0; ; attempt++) {
      const address = cluster.endpoints[attempt % cluster.endpoints.length] ?? ''
      try {
        return await sendS3Request(world, address, signer, { ...request, fields })
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        await simulation.sleep(RETRY_MS)
      }
    }
  }

  const change = async (): Promise<void> => {
    const file = `f${Math.floor(draw() * NAMES)}`
    const known = stays.get(file) ?? []
    stays.set(file, known)
    const last = known.findLast(({ toMs }) => toMs === Number.POSITIVE_INFINITY)
    const path = `/${name}/${file}`
    const id = `change ${changes++}`
    if (last !== undefined && draw() < 0.5) {
      last.toMs = simulation.nowMs
      await surely('application', id, { method: 'DELETE', path })
      return
    }
    const size = SIZES[Math.floor(draw() * SIZES.length)] ?? SIZES[0]
    const body = utf8(`${id} `.repeat(Math.ceil(size / id.length)).slice(0, size))
    last?.bodies.push(digestOf(body))
    await surely('application', id, { method: 'PUT', path, body })
    if (last === undefined)
      known.push({ fromMs: simulation.nowMs, toMs: Number.POSITIVE_INFINITY, bodies: [digestOf(body)] })
  }

  return {
    async use(untilMs) {
      while (simulation.nowMs < untilMs) {
        await change()
        await simulation.sleep(draw() * MAX_PAUSE_MS)
      }
    },
    async compare(bucket, heldMs, beganMs) {
      const problems: string[] = []
      for (const [file, all] of stays) {
        if (!all.some(({ fromMs, toMs }) => fromMs <= heldMs && toMs > beganMs)) continue
        const answer = await surely('judge', `read ${bucket} ${file}`, { method: 'GET', path: `/${bucket}/${file}` })
        const found = answer.status === 200 ? digestOf(answer.body) : `answered with ${answer.status}`
        if (!all.some(({ bodies }) => bodies.includes(found))) problems.push(`${file} is ${found}`)
      }
      return problems
    },
    get changes() {
      return changes
    },
  }
}
