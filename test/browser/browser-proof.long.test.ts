/** Tests that a web page verifies notary proofs without Node.js or a network. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { buildSync } from 'esbuild'
import { pair, treeOf } from '../../src/ops/proof/proof.testkit.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { repository } from '../architecture/sources.ts'

test('a page in Chromium checks a proof', { skip: missing('chromium') }, async () => {
  const notary = pair('notary.example/orders/1-ab')
  const changes = ['one', 'two', 'three'].map((value, i) => ({ key: 'a', value, revision: i + 2 }))
  const given = { proof: treeOf(changes, notary).prove(1), change: changes[1], keys: [notary.text] }
  const directory = mkdtempSync(join(tmpdir(), 'skein-page-'))
  const browser = await openBrowser()
  try {
    buildSync({
      entryPoints: [join(repository(), 'dist/src/ops/proof/index.js')],
      outfile: join(directory, 'proof.js'),
      globalName: 'proofs',
      bundle: true,
      platform: 'browser',
    })
    const page = join(directory, 'page.html')
    writeFileSync(page, '<!doctype html><script src="proof.js"></script>')
    const tab = await openTab(browser)
    await tab.page.goto(pathToFileURL(page).href)
    const check = (one: unknown): Promise<string> => tab.page.evaluate(verifyInPage, one)
    assert.equal(await check(given), 'one of 3')
    assert.equal(await check({ ...given, change: { ...given.change, value: 'another' } }), 'proof-invalid')
    assert.equal(await check({ ...given, keys: [pair(notary.key.name).text] }), 'proof-invalid')
    assert.deepEqual(tab.complaints, [])
  } finally {
    await browser.close()
    rmSync(directory, { recursive: true })
  }
})

/** This runs in the page. */
function verifyInPage(one: unknown): Promise<string> {
  type Given = { readonly proof: string; readonly change: unknown; readonly keys: readonly string[] }
  type Verify = (...all: readonly unknown[]) => Promise<{ readonly size: number }>
  const { proofs } = globalThis as unknown as { readonly proofs: { readonly verifyProof: Verify } }
  const { proof, change, keys } = one as Given
  return proofs.verifyProof(proof, change, keys).then(
    ({ size }) => `one of ${size}`,
    (error: { readonly code: string }) => error.code,
  )
}
