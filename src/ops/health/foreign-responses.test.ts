/** Tests that a proxy's page counts as no response from the server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHistory, parseScrape } from './index.ts'

test('a proxy’s page is neither a scrape nor an event history', () => {
  for (const page of [undefined, '', '{}', 'null', '{"events":[', '<html>\nError 502\n</html>'])
    assert.deepEqual([parseScrape(page), parseHistory(page)], [undefined, undefined])
  assert.equal(parseScrape('# TYPE up gauge\nup 1\n')?.size, 1)
  assert.equal(parseHistory('{"nowMs":1,"events":[]}')?.nowMs, 1)
})
