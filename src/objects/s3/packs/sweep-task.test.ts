import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bodyOf, Leader, openService, openSweeper, packIds } from './packs.testkit.ts'

test('deleted content leaves its pack within 30 days, although every sweep follows up another', () => {
  const service = openService(['passport', 'a', 'b', 'c'])
  new Leader(service).pack().run()
  const [withPassport = ''] = packIds(service)
  service.must('DELETE /photos/passport')
  const sweeper = openSweeper(service)
  for (let round = 0; round < 60; round++) {
    for (const name of ['kept', 'x', 'y', 'z']) service.must(`PUT /photos/${name}`, { body: bodyOf(name) })
    new Leader(service).pack().run()
    for (const name of ['x', 'y', 'z']) service.must(`DELETE /photos/${name}`)
    assert.ok(sweeper.sweep().movedObjects > 0)
    if (round < 56) assert.ok(packIds(service).includes(withPassport))
    sweeper.passDays(0.5)
  }
  assert.ok(!packIds(service).includes(withPassport))
})
