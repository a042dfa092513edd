import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nearest } from './strings.ts'

test('a suggestion is within two edits, and never replaces a short word entirely', () => {
  const words = ['get', 'put', 'status', 'restart', 'resume']
  assert.equal(nearest('staus', words), 'status')
  assert.equal(nearest('GET', words), 'get')
  assert.equal(nearest('restrat', words), 'restart')
  assert.equal(nearest('gt', words), 'get')
  assert.equal(nearest('limitms', ['limitMs']), 'limitMs')
  assert.equal(nearest('x', words), undefined)
  assert.equal(nearest('frobnicate', words), undefined)
})
