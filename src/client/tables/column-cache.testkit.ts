/** Reads the metrics of the first server's table cache. */
import assert from 'node:assert/strict'
import { httpGetText } from '../http-get.ts'
import type { Scene } from '../simulated.testkit.ts'

type CacheMetrics = Readonly<Record<'bytes' | 'hits' | 'misses' | 'builtRecords' | 'refusals', number>>

export async function cacheMetricsOf({ simulation, cluster }: Scene): Promise<CacheMetrics> {
  const request = { address: cluster.endpoints[0] ?? '', path: '/metrics', timeoutMs: 2_000, maxBytes: 1_000_000 }
  const page = (await httpGetText(simulation.process('operator').world, request)) ?? assert.fail('no metrics')
  const read = (name: string): number => Number(new RegExp(`^skein_table_cache_${name} (.+)$`, 'm').exec(page)?.[1])
  return {
    bytes: read('bytes'),
    hits: read('hits_total'),
    misses: read('misses_total'),
    builtRecords: read('built_records_total'),
    refusals: read('refusals_total'),
  }
}
