// The npm package's tabs also run in Firefox.

import '../../package/tabs.test.mjs';
