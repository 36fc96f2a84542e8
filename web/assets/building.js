// Says which parts `cargo xtask up` is still building. Only the page that it serves meanwhile loads
// this script.

const POLL_MS = 1000;

const notice = Object.assign(document.createElement('p'), { className: 'notice', role: 'status' });
notice.dataset.notice = 'building';

for (;;) {
  await new Promise((resume) => setTimeout(resume, POLL_MS));
  const response = await fetch('build.json').catch(() => undefined);
  const missing = response?.headers.get('Kvorum-Building');
  if (response && !missing) break;
  const text = missing
    ? `Kvorum is still being built. ${missing}`
    : 'The build does not answer. See the output of cargo xtask up.';
  if (notice.textContent !== text) notice.textContent = text;
  if (!notice.isConnected) document.querySelector('.notices')?.prepend(notice);
}
notice.remove();
document.querySelector('meta[name=kvorum-hub]')?.remove();

export {};
