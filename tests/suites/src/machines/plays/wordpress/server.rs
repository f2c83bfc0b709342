//! The one WordPress server with which the tutorial begins, and its second node, which has only the packages.

use crate::machines::{Result, guest::Guest};

/// Takes an order and its upload through WordPress's own functions. Without an upload, it lists the orders.
const SHOP: &str = r#"<?php
require '/usr/share/wordpress/wp-load.php';
require ABSPATH . 'wp-admin/includes/file.php';
if (empty($_FILES)) {
    exit(implode(' ', $wpdb->get_col("SELECT post_title FROM $wpdb->posts WHERE post_type = 'order'")));
}
$upload = wp_handle_upload($_FILES['file'], ['test_form' => false]);
$order = isset($upload['file']) && wp_insert_post(['post_type' => 'order', 'post_title' => $_GET['order']]);
echo $order ? 'taken ' . $_GET['order'] : 'refused';
"#;

const SETTINGS: &str = "<?php
define('DB_PASSWORD', 'sesame');
define('DISABLE_WP_CRON', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);
";

const SITE: &str = r"server {
    listen 80 default_server;
    listen 443 ssl default_server;
    ssl_certificate /etc/letsencrypt/live/shop/cert.pem;
    ssl_certificate_key /etc/letsencrypt/live/shop/privkey.pem;
    root /usr/share/wordpress;
    location /wp-content/ {
        root /var/lib/wordpress;
        location ~ \.php$ {
            include snippets/fastcgi-php.conf;
            fastcgi_pass unix:/run/php/php-fpm.sock;
        }
    }
}
";

const INSTALL: &str = r#"mariadb -e "CREATE DATABASE IF NOT EXISTS wordpress; GRANT ALL ON wordpress.* TO wordpress@localhost IDENTIFIED BY 'sesame'"
chown -R www-data: /var/lib/wordpress/wp-content/uploads
HTTP_HOST=shop php -r 'define("WP_INSTALLING", true); function wp_new_blog_notification() {}
  require "/usr/share/wordpress/wp-load.php"; require ABSPATH . "wp-admin/includes/upgrade.php";
  wp_install("Shop", "admin", "admin@example.org", false); update_option("uploads_use_yearmonth_folders", 0);'
ln -s ../sites-available/shop /etc/nginx/sites-enabled/shop
rm /etc/nginx/sites-enabled/default
systemctl restart nginx"#;

/// Starts the servers as their packages do.
pub(super) fn start_packages(node: &Guest) -> Result {
    node.types(
        "systemctl enable --now mariadb nginx $(cd /lib/systemd/system; echo php*-fpm.service)",
    )
}

pub(super) fn install_shop(node: &Guest) -> Result {
    for (file, text) in [
        ("/var/lib/wordpress/wp-content/shop.php", SHOP),
        ("/etc/wordpress/config-default.php", SETTINGS),
        ("/etc/nginx/sites-available/shop", SITE),
    ] {
        node.ask(&format!("cat >{file} <<'END'\n{text}END"))?;
    }
    issue_certificate(node, 1)?;
    node.ask(&format!("set -e\n{INSTALL}")).map(drop)
}

/// Adds a certificate, and points the links to it, as certbot does. Its subject has the number.
pub(super) fn issue_certificate(node: &Guest, number: u32) -> Result {
    let script = format!(
        "set -e; mkdir -p /etc/letsencrypt/archive/shop /etc/letsencrypt/live/shop; cd /etc/letsencrypt/archive/shop
         openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop-{number} -keyout privkey{number}.pem -out cert{number}.pem
         for name in cert privkey; do ln -sf ../../archive/shop/${{name}}{number}.pem ../../live/shop/$name.pem; done"
    );
    node.ask(&script).map(drop)
}
