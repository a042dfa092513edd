/** Lifecycle rules, with a day of minutes: an object under the rule expires neither early nor late, and no other does. */
import { APPLICATION_USER } from '../../../../src/lab/scenarios/mixed/users.ts'
import { refuse, utf8 } from '../../../../src/platform/base/index.ts'
import { retry, RETRY_LIMIT_MS } from '../cluster.ts'
import type { Feature } from '../feature.ts'
import { ALL_EMBEDDED } from '../layout.ts'
import { sendS3 } from '../space-workloads.ts'
import { dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

const BUCKET = 'logs'
const EXPIRING = 'tmp/'
/** Just outside the rule's prefix. */
const KEPT = ['tmp', 'tmp.old/a', 'tmp0', 'x/tmp/a'] as const
const RULE = `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>${EXPIRING}</Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>`
const [INLINE_BYTES, BLOB_BYTES] = [100, 70_000]
/** Servers date an object by the cluster's clock, which is an estimate. */
const CLOCK_ERROR_MS = 1_000

/** No shorter than the run needs, because the leader looks for due buckets 1,440 times a day. */
export const shortDayMs = (durationMs: number): number => (durationMs < 1_200_000 ? 60_000 : 240_000)

/** When a request was sent, and when its response arrived. */
type Interval = { readonly fromMs: number; readonly toMs: number }
export type Listing = Interval & { readonly keys: ReadonlySet<string> }

export function checkExpiration(
  written: ReadonlyMap<string, Interval>,
  listing: Listing,
  dayMs: number,
): readonly string[] {
  const expiryOf = (writtenMs: number): number => Math.ceil(writtenMs / dayMs + 1) * dayMs
  return Array.from(written).flatMap(([key, { fromMs, toMs }]) => {
    const exists = listing.keys.has(key)
    if (!key.startsWith(EXPIRING)) return exists ? [] : [`lifecycle-scope: ${key} is gone, although no rule covers it`]
    const earlyMs = expiryOf(fromMs - CLOCK_ERROR_MS) - listing.toMs
    if (!exists && earlyMs > CLOCK_ERROR_MS) return [`lifecycle-early: ${key} is gone ${earlyMs} ms before it expires`]
    const lateMs = listing.fromMs - expiryOf(toMs + CLOCK_ERROR_MS)
    return exists && lateMs > RETRY_LIMIT_MS ? [`lifecycle-late: ${key} exists ${lateMs} ms after it expired`] : []
  })
}

/** `written` has the acknowledged objects that have not been seen to expire. They outlive their window. */
const workloadOf = (written: Map<string, Interval>, dayMs: number): SoakWorkload => ({
  name: 'lifecycle',
  clients: 1,
  pauseMs: 3_000,
  open({ soak, client, scope }) {
    const problems: string[] = []
    const inspect = async (): Promise<void> => {
      const [fromMs, keys] = [Date.now(), new Set<string>()]
      for await (const { key } of client.bucket(BUCKET).list()) keys.add(key)
      problems.push(...checkExpiration(written, { fromMs, toMs: Date.now(), keys }, dayMs))
      const gone = [...written.keys()].filter((key) => !keys.has(key))
      for (const key of gone) written.delete(key)
      soak.reached('objects expired', gone.length)
    }
    return {
      async act({ id, fraction, integer }) {
        if (fraction(0) < 0.3) return inspect()
        const [path, fromMs] = [EXPIRING + scope + id, Date.now()]
        const body = new Uint8Array(fraction(1) < 0.2 ? BLOB_BYTES : INLINE_BYTES)
        // Not `bucket.put`, which resends: its first request could arrive later, and renew the object.
        const { status } = await sendS3(
          soak,
          integer(2, soak.cluster.endpoints.length),
          { method: 'PUT', path, body },
          BUCKET,
        )
        if (status !== 200)
          refuse(status === 403 ? 'permission-denied' : 'outcome-unknown', `PUT ${path} got ${status}`)
        return void written.set(path, { fromMs, toMs: Date.now() })
      },
      async check() {
        await inspect()
        return problems
      },
      history: () => dump(written),
      // The rule does that.
      clear: async () => undefined,
    }
  },
})

export const LIFECYCLE: Feature = {
  layout: ALL_EMBEDDED,
  needsShortDays: true,
  cases: ['objects expired'],
  async start({ cluster, root, rootSigner }) {
    await retry(async () => root.buckets.create(BUCKET))
    await retry(async () => root.buckets.allow(BUCKET, APPLICATION_USER.username, 'readwrite'))
    const request = { method: 'PUT', path: '?lifecycle', body: utf8(RULE) }
    const { status } = await retry(async () => sendS3({ cluster, signer: rootSigner }, 0, request, BUCKET))
    if (status !== 200) throw new Error(`the lifecycle rule got ${status}`)
    const fromMs = Date.now()
    for (const key of KEPT) await retry(async () => root.bucket(BUCKET).put(key, key))
    const written = new Map<string, Interval>(KEPT.map((key) => [key, { fromMs, toMs: Date.now() }]))
    return { workloads: [workloadOf(written, cluster.dayMs as number)] }
  },
}
