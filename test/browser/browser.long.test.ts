/** Tests that the simulator runs in a web worker, without Node.js, and produces the same trace. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { runScenario, scenarioOf } from '../../src/lab/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'
import type { Order, Reply } from './browser-run.ts'
import { openBrowser, openTab } from './browser.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

async function bundle(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL('browser-run.js', import.meta.url))],
    bundle: true,
    write: false,
    platform: 'browser',
    format: 'iife',
    logLevel: 'silent',
    // lmdb is loaded on demand, only by code that uses real files. Everything else must bundle.
    external: ['lmdb'],
  })
  return outputFiles[0]?.text ?? ''
}

test('a seed leaves the same trace in Chromium as in Node.js', { skip: missing('chromium') }, async () => {
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const given = kv.draw(3, { servers: 3, clients: 1, durationMs: 2_000 })
  assert.ok(given.plan.length > 0, 'a seed with faults')
  const [source, browser, here] = await Promise.all([
    bundle(),
    openBrowser(),
    runScenario(kv, given, { yieldMacrotask }),
  ])
  try {
    const { page, complaints } = await openTab(browser)
    const there = await page.evaluate(runInWorker, { source, order: { scenario: 'kv', given } })
    assert.deepEqual(there, { traceHash: here.traceHash, events: here.events, problems: [] })
    assert.deepEqual(complaints, [])
  } finally {
    await browser.close()
  }
})

/** This runs in the page. It gets the worker's source as a text, and loads nothing else. */
function runInWorker({ source, order }: { readonly source: string; readonly order: Order }): Promise<Reply> {
  type BrowserWorker = {
    addEventListener(type: 'message', hear: (event: { readonly data: Reply }) => void): void
    addEventListener(type: 'error', hear: (event: { readonly message: string }) => void): void
    postMessage(order: Order, transfer: readonly never[]): void
  }
  const { Worker: Made } = globalThis as unknown as { readonly Worker: new (url: string) => BrowserWorker }
  const worker = new Made(URL.createObjectURL(new Blob([source], { type: 'text/javascript' })))
  return new Promise((resolve, reject) => {
    worker.addEventListener('message', ({ data }) => resolve(data))
    worker.addEventListener('error', ({ message }) => reject(new Error(message)))
    worker.postMessage(order, [])
  })
}
