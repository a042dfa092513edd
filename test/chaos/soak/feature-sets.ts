/** The features that `--features` can name, and the named sets of them. Two cores can carry one set. */
import { CLIENT_CHURN } from './client-churn.ts'
import type { Feature } from './feature.ts'
import { CONTINUOUS_BACKUP } from './features/continuous-backup.ts'
import { DATA_SERVERS } from './features/data-servers.ts'
import { DEPLOYS } from './features/deploys.ts'
import { DEVICES } from './features/devices.ts'
import { EMPTY_DISKS, LOST_DISKS } from './features/empty-disks.ts'
import { HANDOVERS } from './features/handovers.ts'
import { INDEXES } from './features/indexes.ts'
import { LIFECYCLE } from './features/lifecycle.ts'
import { NOTARY } from './features/notary.ts'
import { PUBLIC_OBJECTS } from './features/public-objects.ts'
import { SEARCH } from './features/search.ts'
import { SITES } from './features/sites.ts'
import { STEPS } from './features/steps.ts'
import { TABLES } from './features/tables.ts'
import { TRANSACTIONS } from './features/transactions.ts'
import { UNIQUE_FIELDS } from './features/unique.ts'
import { LEADER_ZONES } from './features/zones.ts'
import { BULLMQ, SCHEDULED, WORKERS } from './job-workloads.ts'
import { FIVE_VOTERS, type Layout } from './layout.ts'
import { BUCKET_CLIENT } from './packed-objects.ts'
import { CRDTS, CROSS_SHARD, OBJECTS, SHARDS, VERSIONS } from './space-workloads.ts'
import { COUNTERS, ELECTIONS, KEYS, LOCKS, QUEUES, RATE_LIMITS, UNDOS } from './strong-workloads.ts'
import type { SoakWorkload } from './windows.ts'

const running = (...workloads: readonly SoakWorkload[]): Feature => ({ start: () => ({ workloads }) })

const FEATURES = new Map<string, Feature>(
  Object.entries<Feature>({
    keys: running(KEYS, UNDOS),
    coordination: running(LOCKS, ELECTIONS, RATE_LIMITS, COUNTERS),
    churn: running(CLIENT_CHURN),
    queues: {
      ...running(QUEUES, WORKERS, SCHEDULED, BULLMQ),
      workers: 'queues',
      rareCases: [
        'jobs retried after an error',
        'jobs redelivered',
        'stalled BullMQ jobs',
        'BullMQ flows',
        'cron ticks',
        'stops with a running handler',
      ],
    },
    shards: { ...running(SHARDS, CROSS_SHARD), rareCases: ['transfers across partitions', 'list transactions'] },
    // Its checker must know which replica serves a request.
    crdts: { ...running(CRDTS), layout: FIVE_VOTERS },
    objects: running(OBJECTS, VERSIONS),
    packs: { ...running(BUCKET_CLIENT), rareCases: ['verified downloads', 'packs written', 'packs reclaimed'] },
    'data-servers': DATA_SERVERS,
    zones: LEADER_ZONES,
    devices: DEVICES,
    sites: SITES,
    notary: NOTARY,
    lifecycle: LIFECYCLE,
    'public-objects': PUBLIC_OBJECTS,
    transactions: TRANSACTIONS,
    steps: STEPS,
    'empty-disks': EMPTY_DISKS,
    'lost-disks': LOST_DISKS,
    'continuous-backup': CONTINUOUS_BACKUP,
    indexes: INDEXES,
    search: SEARCH,
    unique: UNIQUE_FIELDS,
    handovers: HANDOVERS,
    tables: TABLES,
    deploys: DEPLOYS,
  }),
)

const SETS = new Map<string, readonly string[]>([
  ['core', ['keys', 'coordination', 'churn', 'queues', 'shards', 'crdts', 'objects', 'packs']],
  ['cluster', ['coordination', 'shards', 'objects', 'data-servers', 'zones', 'devices', 'sites']],
  [
    'application',
    [
      'keys',
      'churn',
      'queues',
      'packs',
      'notary',
      'lifecycle',
      'public-objects',
      'transactions',
      'steps',
      'empty-disks',
      'lost-disks',
      'continuous-backup',
      'indexes',
      'search',
      'unique',
      'handovers',
      'tables',
      'deploys',
    ],
  ],
])

export const FEATURE_NAMES: readonly string[] = [...FEATURES.keys()]

export type Selection = {
  readonly names: readonly string[]
  readonly features: readonly Feature[]
  readonly layout: Layout
}

/** Resolves a comma-separated list of features and sets. Returns the reason if they cannot run. */
export function selectFeatures(list: string): Selection | string {
  const names = [...new Set(list.split(',').flatMap((name) => SETS.get(name) ?? name))]
  const features: Feature[] = []
  let chosen: { readonly name: string; readonly layout: Layout } | undefined
  for (const name of names) {
    const feature = FEATURES.get(name)
    if (feature === undefined)
      return `"${name}" is no set (${[...SETS.keys()].join(', ')}) and no feature (${FEATURE_NAMES.join(', ')})`
    features.push(feature)
    const { layout } = feature
    if (layout === undefined) continue
    chosen ??= { name, layout }
    if (chosen.layout !== layout) return `${chosen.name} needs ${chosen.layout.title}, but ${name} ${layout.title}`
  }
  const losing = names.find((name) => name === 'empty-disks' || name === 'lost-disks')
  if (losing !== undefined && names.includes('sites'))
    return `${losing} may lose unreplicated CRDT writes, which sites expects to survive`
  return { names, features, layout: chosen?.layout ?? FIVE_VOTERS }
}
