/** Samples of the frozen formats of secondary indexes. */
import fc from 'fast-check'
import { groupId, logIndex } from '../../platform/base/index.ts'
import type {
  GuardCommand,
  IndexCommand,
  IndexCompare,
  IndexCountGuard,
  IndexRecord,
  IndexSearchCompare,
} from './index-service.ts'
import type { PeerFrame } from './peer-types.ts'
import type { StoredIndex } from './stored-index.ts'

const INDEX = { prefix: Uint8Array.of(116, 47), fields: ['tags[]', 'total.cents'] }
const INDEX_SIZES = { id: 1, definition: INDEX, hasGarbage: false, entryCount: 2, sizeBytes: 60 }

export const TABLE_GUARDS = { one: { table: 'invoices', perTenant: true, generation: 7, isDropped: false } } as const

export const INDEX_COMMANDS: Readonly<Record<string, IndexCommand | GuardCommand>> = {
  guard: { type: 'guard', guard: TABLE_GUARDS.one, isOfLeader: true },
  'step that seeks': { type: 'step', definition: INDEX, hasRoom: true, seeks: true },
  create: { type: 'create', definition: INDEX },
  'create with the high limit': { type: 'create', definition: INDEX, hasHighLimit: true },
  build: { type: 'build', definition: INDEX },
  drop: { type: 'drop', definition: INDEX },
  step: { type: 'step', definition: INDEX, hasRoom: true },
  convert: { type: 'convert', definition: INDEX, hasRoom: true },
  upgrade: { type: 'upgrade', definition: INDEX },
  constrain: { type: 'constrain', definition: INDEX },
  withOptions: { type: 'create', definition: { ...INDEX, fields: ['[lower]email', 'plan[default="free"]'] } },
}

export const INDEX_COUNT_GUARDS: Readonly<Record<string, IndexCountGuard>> = {
  all: { definition: INDEX, from: '\x01', to: '\xff', count: 20_000, revision: 7 },
}

export const INDEX_SEARCH_COMPARES: Readonly<Record<string, IndexSearchCompare>> = {
  page: {
    definition: { ...INDEX, fields: ['[words]title,body;status', 'createdMs'] },
    from: '\x07\x00',
    to: '\x07\x01',
    count: 2,
    revision: 7,
    terms: ['\x07cafe\x00', '\x07refu', '\x06\x00\x04open\x00\x01'],
    isCount: false,
  },
}

export const INDEX_COMPARES: Readonly<Record<string, IndexCompare>> = {
  page: { definition: INDEX, from: '\x01', to: '\xff', count: 2, revision: 7 },
}

export const INDEX_UNIQUE_COMPARES: Readonly<Record<string, Pick<IndexRecord, 'definition'>>> = {
  plain: { definition: INDEX },
}

export const INDEX_RECORDS: Readonly<Record<string, IndexRecord>> = {
  building: { ...INDEX_SIZES, phase: { type: 'building', nextKey: 't/3', scannedKeys: 2 } },
  ready: { ...INDEX_SIZES, phase: { type: 'ready' } },
  failed: { ...INDEX_SIZES, phase: { type: 'failed', key: 't/3', reason: 'too long' } },
  dropped: { ...INDEX_SIZES, phase: { type: 'dropped' } },
  trimming: { ...INDEX_SIZES, phase: { type: 'ready' }, totals: undefined, trimFrom: '\x04a' },
  unique: { ...INDEX_SIZES, phase: { type: 'ready' }, totals: undefined, trimFrom: undefined, isUnique: true },
  stale: {
    ...INDEX_SIZES,
    phase: { type: 'ready' },
    totals: undefined,
    trimFrom: undefined,
    isUnique: false,
    stale: [
      { partition: '~a/', sinceRevision: 7, sweepFrom: '\x07w' },
      { partition: '~b/', sinceRevision: 9, sweepFrom: undefined },
    ],
  },
  upgraded: {
    ...INDEX_SIZES,
    phase: { type: 'ready' },
    totals: { oddCount: 1, unreadableCount: 2, uncountedFrom: 't/3', stampedAfter: 7 },
  },
}

export const STORED_INDEXES: Readonly<Record<string, StoredIndex>> = {
  'in segments': { ...INDEX_SIZES, phase: { type: 'ready' }, segments: { generation: 2, conversion: undefined } },
  converting: {
    ...INDEX_SIZES,
    phase: { type: 'ready' },
    segments: {
      generation: 1,
      conversion: { nextKey: 't/3', entryCount: 2, sizeBytes: 40, oddCount: 1, unreadableCount: 3 },
    },
  },
}

export const arbitraryIndexHash: fc.Arbitrary<PeerFrame> = fc.record({
  type: fc.constant('indexHash' as const),
  group: fc.nat().map(groupId),
  id: fc.maxSafeNat(),
  appliedIndex: fc.nat().map(logIndex),
  hash: fc.nat(),
})
