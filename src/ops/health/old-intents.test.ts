import assert from 'node:assert/strict'
import { test } from 'node:test'
import { examineIntents } from './old-intents.ts'

test('an old intent is reported with the shard that must decide it', () => {
  const samples = [
    { labels: { space: 'bank.2', primary: 'bank.1' }, value: 45 },
    { labels: { space: 'bank.3', primary: 'bank.1' }, value: 4 },
  ]
  const findings = examineIntents([undefined, new Map([['skein_space_oldest_intent_seconds', samples]])])
  assert.equal(findings.length, 1)
  assert.match(`${findings[0]?.what} ${findings[0]?.fix}`, /keys of bank\.2 for 45 s\. Only the shard bank\.1 /)
})
