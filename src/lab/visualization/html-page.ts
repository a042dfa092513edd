/** Renders a run or campaign as one self-contained HTML file, whose CSP forbids loading anything. */
import type { CampaignPicture } from './campaign.ts'
import type { Picture } from './picture.ts'

/**
 * Returns the HTML page for a run or campaign. `viewer` is the bundled script and stylesheet built from `web/viewer/`.
 */
export function pageOf(
  picture: Picture | CampaignPicture,
  viewer: { readonly script: string; readonly style: string },
): string {
  // Escape `<`, which could close the script element. The viewer's own script needs no escaping.
  const data = JSON.stringify(picture).replaceAll('<', String.raw`\u003c`)
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:">
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="data:,">
<title>A run</title>
<style>${viewer.style}</style>
</head>
<body>
<div id="app"><noscript>This page needs JavaScript to draw the run.</noscript></div>
<script type="application/json" id="run">${data}</script>
<script>${viewer.script}</script>
</body>
</html>
`
}
