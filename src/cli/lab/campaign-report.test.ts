import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { CampaignPicture } from '../../lab/index.ts'
import { createReportWriter } from './campaign-report.ts'

test('the campaign report shows a failure of each invariant, however many others there are', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-drawer-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const ran = { id: 0, verify: false, faults: {}, traceHash: 'a', probes: [], scenario: 'kv' }
  const counted = { answered: 2_000, elections: 3, events: 50_000, simulatedMs: 13_000, wallMs: 500 }
  const outcomes = Array.from({ length: 900 }, (_, seed) => ({
    ...ran,
    ...counted,
    seed,
    problems: [`${seed < 800 ? `often ${seed % 8}` : `rare ${seed}`}: no`],
  }))
  const drawer = createReportWriter({ progress: () => {} }, directory, 'b')
  drawer.finish({ outcomes, failures: outcomes, wallSeconds: 100 }, () => 'replay')
  const page = readFileSync(join(directory, 'campaign.html'), 'utf8')
  const [, data = ''] = /id="run">(.*?)<\/script>/s.exec(page) ?? []
  const { checks, failures } = JSON.parse(data) as CampaignPicture
  assert.deepEqual([checks.length, new Set(failures.map(({ check }) => check)).size, failures.length], [108, 108, 300])
  assert.deepEqual(checks[0], ['often 0', 100])
})
