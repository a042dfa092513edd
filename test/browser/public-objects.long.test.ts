/** A web page of another origin uploads an image with a form, and shows it at its plain URL. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { Skein } from '../../src/index.ts'
import { signedFormFields } from '../../src/objects/s3/index.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { s3Client } from '../support/s3.testkit.ts'
import { openBrowser, openTab } from './browser.testkit.ts'

const MAX_BYTES = 100_000
/** Stored HTML that tries to use the origin of the server, and so of the console. */
const INTRUDER = `<script>fetch('/metrics').then(() => 'read', () => 'blocked').then((how) => { document.title = origin + ' ' + how })</script>`

test(
  'a form uploads an avatar, which an img element shows while it is public',
  { skip: missing('chromium') },
  async (t) => {
    const cluster = await startCluster(1)
    const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
    const shop = createServer().listen(0, '127.0.0.1')
    t.after(async () => {
      client.close()
      shop.close()
      await cluster.close()
    })
    await once(shop, 'listening')
    const browser = await openBrowser()
    t.after(() => browser.close())
    const [endpoint = ''] = cluster.endpoints
    const origin = `http://localhost:${(shop.address() as AddressInfo).port}`
    await client.buckets.create('photos')
    await client.buckets.makePublic('photos', { prefix: 'avatars/' })
    const key = await client.accessKeys.create()
    const fixed = {
      'Content-Type': 'image/png',
      'Cache-Control': 'no-cache',
      success_action_redirect: `${origin}/done`,
    }
    const conditions = [
      { bucket: 'photos' },
      fixed,
      ['starts-with', '$key', 'avatars/'],
      ['content-length-range', 1, MAX_BYTES],
    ]
    const signed = signedFormFields({ conditions, expiresMs: Date.now() + 3_600_000 }, key, Date.now())
    const inputs = Object.entries({ key: 'avatars/${filename}', ...fixed, ...signed }).map(
      ([name, value]) => `<input type="hidden" name="${name}" value="${value}">`,
    )
    const form = `<form method="post" enctype="multipart/form-data" action="http://${endpoint}/photos">${inputs.join('')}
    <input type="file" name="file"><input type="submit" name="submit" value="Upload"></form>`
    shop.on('request', ({ url = '' }, response) => {
      const uploaded = new URL(url, origin).searchParams.get('key')
      response.setHeader('content-type', 'text/html; charset=utf-8')
      response.end(uploaded === null ? form : `<img src="http://${endpoint}/photos/${encodeURI(uploaded)}">`)
    })

    const { page } = await openTab(browser, { viewport: { width: 400, height: 100 } })
    const choose = async (name: string, buffer: Buffer): Promise<void> => {
      await page.goto(origin)
      await page.locator('[type=file]').setInputFiles({ name, mimeType: 'image/png', buffer })
    }
    const imageWidth = async (): Promise<unknown> => page.evaluate('document.images[0].naturalWidth')
    const picture = await page.screenshot()

    await choose('large.png', Buffer.alloc(20 * MAX_BYTES))
    await page.getByRole('button', { name: 'Upload' }).click()
    await page.waitForURL(`http://${endpoint}/photos`)
    assert.match(await page.content(), /EntityTooLarge/)

    // A listener for upload progress makes the browser send a CORS preflight.
    await choose('empty.png', Buffer.alloc(0))
    const scripted = await page.evaluate(`new Promise((resolve) => {
    const request = new XMLHttpRequest()
    request.upload.onprogress = () => {}
    request.onloadend = () => resolve(request.responseText)
    request.open('POST', document.forms[0].action)
    request.send(new FormData(document.forms[0]))
  })`)
    assert.match(String(scripted), /EntityTooSmall/)

    await choose('ann é.png', picture)
    await page.getByRole('button', { name: 'Upload' }).click()
    await page.waitForURL(/\/done\?bucket=photos&key=avatars%2Fann%20%C3%A9\.png&etag=/)
    assert.equal(await imageWidth(), 400)
    const done = page.url()
    assert.equal((await client.buckets.size('photos')).sizeBytes, picture.length)

    await s3Client(endpoint, key)('PUT', '/photos/avatars/page', {
      body: INTRUDER,
      fields: { 'content-type': 'text/html' },
    })
    await page.goto(`http://${endpoint}/photos/avatars/page`)
    await page.waitForFunction('document.title !== ""')
    assert.equal(await page.title(), 'null blocked')

    await page.goto(origin)
    const read = async (path: string, headers = {}): Promise<unknown> =>
      page.evaluate(`fetch('http://${endpoint}/photos/${path}', ${JSON.stringify({ headers })}).then(async (response) =>
        [response.status, response.headers.get('content-range'), /<Code>(\\w+)/.exec(await response.text())?.[1]].join())`)
    for (const caching of ['max-age=600', 'no-cache']) {
      const path = `avatars/${caching.slice(0, 2)}`
      await s3Client(endpoint, key)('PUT', `/photos/${path}`, { body: 'hello', fields: { 'cache-control': caching } })
      assert.equal(await read(path, { range: 'bytes=9-' }), '416,bytes */5,InvalidRange')
      assert.equal(await read(path), '200,,')
      // The browser cuts this range from its cached response.
      assert.equal(await read(path, { range: 'bytes=1-2' }), '206,bytes 1-2/5,')
      assert.equal(await read(path, { 'if-match': '"other"' }), '412,,PreconditionFailed')
    }
    for (const path of ['avatars/missing', 'private', 'avatars/page?versionId=null', '?list-type=2'])
      for (const headers of [{}, { 'if-none-match': '"a"' }]) assert.equal(await read(path, headers), '404,,NoSuchKey')

    await client.buckets.makePrivate('photos')
    await page.goto(done)
    assert.equal(await imageWidth(), 0)
  },
)
