import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseMetrics } from '../../ops/health/index.ts'
import { loadLines, overloadedIn } from './status-load.ts'

test('status names overloaded servers with the largest cause of their load', () => {
  const scrapes = [
    'skein_load 0.9\nskein_relay_load 0.1\nskein_space_load{space="default"} 0.1',
    'skein_load 1.4\nskein_space_load{space="users.2"} 0.2\nskein_space_load{space="users.3"} 1.1',
    'skein_load 0.6\nskein_relay_load 0.5',
    'skein_load 0.4',
    '',
  ].map(parseMetrics)
  const servers = scrapes.map((_, i) => ({ name: `S${i + 1}` }))
  assert.deepEqual(loadLines(overloadedIn(servers, scrapes)), [
    'S2 has a load of 1.40, 1.10 of it from users.3.',
    'S1 has a load of 0.90, 0.70 of it from other work.',
    'S3 has a load of 0.60, 0.50 of it from forwarded calls.',
  ])
})
